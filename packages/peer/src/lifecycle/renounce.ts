import type { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/mvcc';
import type { Identity } from '../data-dir/identity.js';
import { freshIdentity } from '../membership/identity-check.js';
import type { Deadlines } from '@coterie/session';
import type { PeerParts } from './peer-parts.js';
import type { Replica } from '../replica/replica.js';

/** How often it is looked whether a member votes by now. */
const voterPollMs = 20;

/** Gives a member's id up for good: durable before anything else is said. @returns who its directory is from now on */
export function renounced({ storage, clusterId, name, ports, logger }: PeerParts, why: CoterieError): Identity {
  const fresh = freshIdentity(clusterId, name, ports.random);
  storage.saveIdentity(fresh);
  logger.error({ error: why.message }, 'this peer gives up its id and joins as a new member');
  return fresh;
}

/**
 * Waits until this member votes, and the id that its name had before is needed no more.
 * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED
 */
export async function untilVoter(
  replica: () => Replica | undefined,
  deadlines: Deadlines,
  control: CallControl,
): Promise<void> {
  const votes = (): boolean => {
    const status = replica()?.node.status();
    return status?.conf.voters.includes(status.id) === true && status.conf.votersOutgoing.length === 0;
  };
  if (!votes()) await deadlines.until('a vote in the cluster', control, 0, voterPollMs, votes);
}
