import { CoterieError, invalidWrite } from '@coterie/errors';
import { checkName, shown } from '@coterie/kv';
import type { ConfState } from '@coterie/raft';
import type { MemberChange } from '@coterie/session';
import { mayVote } from '../network/member-intent.js';
import { isListed, type Member } from '../network/member-record.js';
import { removalsOf } from '../network/removals.js';
import { isObject } from '../options/value-checks.js';
import { isSameUrl, isZone, storableUrl, whyBadUrl } from './member-url.js';

/** A member's update of its own record, after it has restarted with other options or during `leave()`. */
export interface Description {
  readonly kind: 'describe';
  readonly name: string;
  readonly url: string;
  /** The address in its options. Undefined leaves the record as it is, unless `url` changes. */
  readonly advertised?: string | undefined;
  readonly zone?: string | undefined;
  /** Whether its options have a static list. Undefined leaves the record as it is. */
  readonly listed?: boolean | undefined;
  /** It is not leaving, so a demotion by `leave()` ends. */
  readonly staying?: boolean | undefined;
}

/** What a member can ask the leader for. */
export type ChangeRequest = MemberChange | Description;

const kinds: readonly unknown[] = ['add', 'promote', 'demote', 'remove', 'update'] satisfies MemberChange['kind'][];

/**
 * Validates a change from the application or a remote client, and drops unknown fields.
 *
 * @param checkAddress the transport's check of an address
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function checkedChange(given: unknown, checkAddress: (address: string) => void): MemberChange {
  if (!isObject(given) || !kinds.includes(given['kind'])) throw invalidWrite('change', 'is not a membership change');
  const { kind, name, url, learner } = given as Omit<MemberChange, 'url'> & { url: string; learner?: unknown };
  try {
    checkName('name', name);
  } catch (error) {
    const { message } = error as CoterieError;
    throw new CoterieError('ERR_INVALID_ARGUMENT', { message, argument: 'name', outcome: 'not-applied' });
  }
  if (kind === 'demote' && given['leaving'] === true) return { kind, name, leaving: true };
  if (kind === 'promote' && given['etcd'] === true) return { kind, name, etcd: true };
  if (kind !== 'add' && kind !== 'update') return { kind, name };
  const fault = whyBadUrl(url, checkAddress);
  if (fault !== undefined) throw invalidWrite('url', `${shown(url)} ${fault}`);
  if (learner !== undefined && typeof learner !== 'boolean')
    throw invalidWrite('learner', `must be a boolean, not ${shown(learner)}`);
  return kind === 'add' ? { kind, name, url, learner: learner === true } : { kind, name, url };
}

/** Like {@link checkedChange}, for a request from the member `sender`. */
export function checkedRequest(given: unknown, sender: string, checkAddress: (address: string) => void): ChangeRequest {
  if (!isObject(given) || given['kind'] !== 'describe') return checkedChange(given, checkAddress);
  const { url, zone, listed, staying } = given;
  // A sole member that does not listen has no address.
  if (url !== '') checkedChange({ kind: 'update', name: sender, url }, checkAddress);
  const flags = { listed: typeof listed === 'boolean' ? listed : undefined, staying: staying === true };
  const advertised = storableUrl(given['advertised']);
  return {
    kind: 'describe',
    name: sender,
    url: url as string,
    advertised,
    zone: isZone(zone) ? zone : undefined,
    ...flags,
  };
}

/**
 * Whether a configuration already has the result of a change. This makes every change idempotent.
 *
 * @param since a removal up to this log index does not count: the name may have rejoined and been dropped after it
 */
export function isApplied(change: ChangeRequest, members: readonly Member[], conf: ConfState, since: number): boolean {
  if (conf.votersOutgoing.length > 0) return false;
  const named = members.filter(({ name }) => name === change.name);
  const newest = named.at(-1);
  if (change.kind === 'remove')
    return newest === undefined && removalsOf(members).names.some(([name, at]) => name === change.name && at > since);
  if (newest === undefined) return false;
  const { wanted, byOption } = newest;
  switch (change.kind) {
    case 'add':
      if (change.learner === true && wanted === 'learner' && byOption !== false) return false;
      return isSameUrl(newest.url, change.url) && (change.learner !== true || wanted !== undefined);
    case 'promote':
      return conf.voters.includes(newest.id) && wanted === 'voter';
    case 'demote':
      if ((newest.leaving === true || wanted === 'learner') && !('leaving' in change)) return false;
      return !mayVote(newest) && named.every(({ id }) => !conf.voters.includes(id));
    case 'update':
      return newest.url === change.url;
    case 'describe':
      return isDescribed(newest, change);
  }
}

/** Whether a record agrees with a description. Only a founder of a static list can be listed. */
export function isDescribed(member: Member, { url, advertised, zone, listed, staying }: Description): boolean {
  if (advertised !== undefined && advertised !== (member.advertised ?? member.url)) return false;
  const listDiffers = isListed(member) ? listed === false : member.listed === false && listed === true;
  return member.url === url && member.zone === zone && !listDiffers && !(staying === true && member.leaving === true);
}
