import type { Client } from '@coterie/client';
import { CoterieError, hasCode } from '@coterie/errors';
import type { PeerStatus } from '@coterie/peer';

/** A member reports its status from memory, so a short timeout is enough. */
const statusTimeoutMs = 1_000;

/**
 * Turns a timeout into ERR_NO_LEADER if the cluster has no leader or quorum, because a longer timeout would not help.
 * Returns other errors unchanged, including the timeout of a write that may have been applied.
 */
export async function explainTimeout(client: Client, error: unknown): Promise<unknown> {
  if (!hasCode(error, 'ERR_TIMEOUT')) return error;
  if (error.outcome === 'unknown' || error.outcome === 'applied') return error;
  let status: PeerStatus;
  try {
    status = (await client.status({ timeoutMs: statusTimeoutMs })) as unknown as PeerStatus;
  } catch (failure) {
    return hasCode(failure, 'ERR_NO_LEADER') ? failure : error;
  }
  const voters = status.members.filter(({ voter }) => voter);
  const down = voters.filter(({ healthy }) => !healthy).map(({ name }) => name);
  // A leader that has lost its quorum keeps its role for up to two election timeouts.
  const lostQuorum = status.leader === status.name && 2 * down.length >= voters.length;
  if (status.leader !== undefined && !lostQuorum) return error;
  const unreachable = down.length === 0 ? '' : ` and cannot reach ${down.join(', ')}`;
  const message = `member '${status.name}' has no ${lostQuorum ? 'quorum' : 'leader'}${unreachable}`;
  return new CoterieError('ERR_NO_LEADER', { message, cause: error });
}
