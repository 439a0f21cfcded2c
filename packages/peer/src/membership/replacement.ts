import { CoterieError } from '@coterie/errors';
import type { Identity } from '../data-dir/identity.js';
import type { ControlMessageOf, ReportedMember } from '../network/control-message.js';

/** What a member does that is missing from the configuration: it stops, for now or permanently, or it rejoins. */
export type Departure = { readonly stop: 'now' | 'permanently' } | { readonly rejoin: CoterieError };

/**
 * Interprets an answer that does not list this member. Undefined if it was meant for another incarnation, or if its
 * sender has missed membership changes.
 *
 * @param answer from a member that has applied everything that this one knows to be committed
 * @param knownVersion of this member's address book
 * @param hadLeader this peer was a member while it ran. If its name has a newer id, another process has taken it.
 */
export function departure(
  identity: Identity,
  { members = [], version = 0, fate }: ControlMessageOf<'iam'>,
  knownVersion: number,
  hadLeader: boolean,
): Departure | undefined {
  if (version < knownVersion) return undefined;
  if (version > 0 && fate?.[0] !== identity.memberId) return undefined;
  if (version > 0 && fate?.[1] === 'removed') return { stop: 'permanently' };
  const replaced = replacement(identity, members);
  if (replaced !== undefined) return hadLeader ? { stop: 'now' } : { rejoin: replaced };
  if (version === 0) return { stop: 'now' };
  const message = 'the cluster dropped this member while it was unreachable; it rejoins as a new member';
  return { rejoin: new CoterieError('ERR_NO_LEADER', { message }) };
}

/**
 * The error for a directory whose name has since become another member. Undefined if it has not.
 *
 * If its name is listed under a later id, the name has had another disk since, and this one is a restored copy. An
 * earlier id proves no such thing. Ids are log indexes and only grow, so that list is from another history, and this
 * disk may be the last copy of its own.
 *
 * @param members from a member that has applied everything that this one knows to be committed
 */
function replacement({ name, memberId = 0 }: Identity, members: readonly ReportedMember[]): CoterieError | undefined {
  const successor = Math.max(0, ...members.filter((member) => member.name === name).map(({ id }) => id));
  if (successor <= memberId) return undefined;
  const message =
    `the data directory of this peer belongs to member ${memberId}, but '${name}' has since become member ${successor}: was a ` +
    'snapshot or a copy restored? It is treated as empty, and the peer rejoins as a new member once no other process ' +
    `runs as '${name}' (docs/operations/recovery.md)`;
  return new CoterieError('ERR_CORRUPT', { message, retryable: true });
}
