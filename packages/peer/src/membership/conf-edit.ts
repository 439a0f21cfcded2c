import type { ConfChange, CoreStatus, NodeId } from '@coterie/raft';
import type { Founder } from '../data-dir/identity.js';
import { founderLink } from '../network/link-table.js';
import { encodeMember, type Member } from '../network/member-record.js';
import { removalsOf, withRemoval } from '../network/removals.js';
import type { MemberState } from './membership-policy.js';

/** One membership change, which becomes one log entry. */
export interface ConfEdit {
  /** Members whose role or record changes. Id 0 adds a member. */
  readonly write?: readonly (Member & { readonly voter: boolean })[];
  readonly remove?: readonly NodeId[];
  /** The name whose removal is permanent. */
  readonly retire?: string;
  /** The format of feature levels 1 to 4 can express this change. */
  readonly basic?: boolean;
}

/** The leader's state when it proposes an edit. */
export interface EditContext {
  readonly status: CoreStatus;
  readonly members: readonly MemberState[];
  readonly founders: readonly Founder[];
  /** The version of the applied configuration. */
  readonly version: number;
  /** The leader's own address, if its record has another. */
  readonly movedTo: string | undefined;
}

/** The arguments of `RaftNode.changeMembership`. */
export interface EncodedEdit {
  readonly change: ConfChange;
  readonly records: readonly (Uint8Array | undefined)[];
}

/**
 * Encodes an edit. A cluster that only replaces wiped founders keeps the basic format, which older builds can read.
 *
 * Every other edit rewrites the record of one remaining voter, normally the leader. That record then has the highest
 * `rev`, which is the configuration's version, and the current removals.
 */
export function encodeEdit(edit: ConfEdit, context: EditContext): EncodedEdit {
  const { write = [], remove = [] } = edit;
  const basic = edit.basic === true && context.version === 0;
  const written = basic ? write : withCarrier(edit, context);
  const steps: ConfChange['steps'] = [
    ...written.map(({ id, voter }) => ({ op: voter ? ('addVoter' as const) : ('addLearner' as const), id })),
    ...remove.map((id) => ({ op: 'remove' as const, id })),
  ];
  const records = written.map((member) => (basic && member.id !== 0 ? undefined : encodeMember(member)));
  return { change: { transition: 'auto', steps }, records };
}

function withCarrier(
  { write = [], remove = [], retire }: ConfEdit,
  context: EditContext,
): NonNullable<ConfEdit['write']> {
  const { status, members, founders, movedTo } = context;
  const rev = status.lastIndex + 1;
  const listed = founders.filter(({ link }) => link === undefined).map(({ name }) => name);
  const past = removalsOf(members);
  const removals = retire === undefined ? past : withRemoval(past, retire, rev, listed);
  const after = members
    .filter(({ id }) => !remove.includes(id))
    .map((member) => write.find(({ id }) => id === member.id) ?? member);
  const voters = after.filter(({ voter }) => voter);
  const carrier = voters.find(({ id }) => id === status.id) ?? voters[0];
  const all = carrier === undefined || write.includes(carrier) ? write : [...write, carrier];
  return all.map((member) => {
    const first = founderLink(founders, member.name);
    const link = member.link ?? first;
    return {
      ...{ ...member, rev, link, listed: (listed.includes(member.name) && link === first) || undefined },
      url: member.id === status.id && !write.includes(member) ? (movedTo ?? member.url) : member.url,
      removals: member === carrier ? removals : undefined,
    };
  });
}
