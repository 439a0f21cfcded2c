import { CoterieError } from '@coterie/errors';
import { featureLevels } from '@coterie/kv/commands';
import type { Identity } from '../data-dir/identity.js';
import type { ReportedMember } from '../network/control-message.js';

/**
 * Why a member whose id is no longer in the cluster begins anew; undefined: it was removed, and its name with it.
 *
 * A name that is listed under a later id has had another disk since, so this one is from before: a copy was put back.
 * An earlier id says nothing of the kind. Ids are indexes of entries and only grow, so such a list is of another
 * history, and what is stored here may be all that is left of this one.
 *
 * @param members of a configuration that has applied all that this member knows as committed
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
