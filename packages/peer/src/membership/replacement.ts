import { CoterieError } from '@coterie/errors';
import { featureLevels } from '@coterie/kv/commands';
import type { Identity } from '../data-dir/identity.js';
import type { ReportedMember } from '../network/control-message.js';

/**
 * Why a member that is missing from the configuration must rejoin. Undefined if it was removed and must stop.
 *
 * If its name is listed under a later id, the name has had another disk since, and this one is a restored copy. An
 * earlier id proves no such thing. Ids are log indexes and only grow, so that list is from another history, and this
 * disk may be the last copy of its own.
 *
 * @param members from a member that has applied everything that this one knows to be committed
 */
export function replacement(
  { name, memberId = 0 }: Identity,
  members: readonly ReportedMember[],
  supportedLevel: number,
): CoterieError | undefined {
  const successor = Math.max(0, ...members.filter((member) => member.name === name).map(({ id }) => id));
  if (successor <= memberId || supportedLevel < featureLevels.endings) return undefined;
  const message =
    `the data directory of this peer belongs to member ${memberId}, but '${name}' has since become member ${successor}: was a ` +
    'snapshot or a copy restored? It is treated as empty, and the peer rejoins as a new member once no other process ' +
    `runs as '${name}' (docs/recovery.md)`;
  return new CoterieError('ERR_CORRUPT', { message, retryable: true });
}
