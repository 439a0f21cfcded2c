import { CoterieError } from '@coterie/errors';
import type { MemberRecord, NodeId } from '@coterie/raft';
import type { Assignment, Removals } from './removals.js';

/** The most members of a cluster, not counting previous ids of a name that are about to be removed. */
export const membersMax = 64;

/** A member's record in the cluster state. The id identifies the member; the name is only a label. */
export interface Member {
  readonly id: NodeId;
  readonly name: string;
  readonly url: string;
  /** Empty for a member that was added but has not started yet. */
  readonly incarnation: string;
  /** The id of its link. Default: the position of its name among the founders. */
  readonly link?: NodeId | undefined;
  /** The log index at which this record was written. Absent in the format of feature levels 1 to 4. */
  readonly rev?: number | undefined;
  /** Set on founders of a static list. False while their own options have no such list, as after a restore. */
  readonly listed?: boolean | undefined;
  /** `voter` and `demoted` were set by `promote` and `demote`, and `learner` by `add` or the option of that name. */
  readonly wanted?: Assignment['wanted'];
  /** Whether `learner` comes from the option. Older records do not say: that role outlasts a disk, but not a drop. */
  readonly byOption?: boolean | undefined;
  /** With `leaving`: `wanted` was `voter` before. */
  readonly promoted?: true | undefined;
  /** The address in its options, if an operator has set another as `url`. */
  readonly advertised?: string | undefined;
  /** It was demoted by its own `leave()`, and not by an operator. The demotion ends with that process. */
  readonly leaving?: true | undefined;
  /** It gave up its vote in order to stop, and the leader has not decided its role since it is back. */
  readonly returning?: true | undefined;
  readonly zone?: string | undefined;
  /** It has not caught up yet since it was added. */
  readonly joining?: true | undefined;
  /** The cluster's removals. Only those in the record with the highest `rev` count. */
  readonly removals?: Removals | undefined;
}

/** Whether a member is in a static list. Only such peers have records in the format of levels 1 to 4. */
export function isListed({ listed, rev }: Pick<Member, 'listed' | 'rev'>): boolean {
  return listed === true || rev === undefined;
}

/** A record without `rev` is encoded in the format of feature levels 1 to 4. */
export function encodeMember(member: Omit<Member, 'id'>): Uint8Array {
  const { name, url, incarnation, link, rev, listed, wanted, leaving, returning, zone, joining, removals } = member;
  const advertised = member.advertised === url ? undefined : member.advertised;
  const intent = { byOption: wanted === 'learner' ? member.byOption : undefined, promoted: leaving && member.promoted };
  const fields = { link, rev, listed, wanted, leaving, returning, zone, joining, removals, advertised, ...intent };
  const extension = rev === undefined ? [] : [fields];
  return Buffer.from(JSON.stringify([1, name, url, incarnation, ...extension]), 'utf8');
}

/** @throws CoterieError ERR_CORRUPT */
export function decodeMember(record: MemberRecord): Member {
  const parsed: unknown = JSON.parse(Buffer.from(record.data).toString('utf8'));
  if (!Array.isArray(parsed) || parsed[0] !== 1 || parsed.length < 4) {
    throw new CoterieError('ERR_CORRUPT', { message: `the record of member ${record.id} has an unknown format` });
  }
  const [, name, url, incarnation, extension] = parsed as [number, string, string, string, Partial<Member>?];
  return { ...extension, id: record.id, name, url, incarnation };
}
