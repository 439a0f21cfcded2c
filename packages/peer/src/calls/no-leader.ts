import { CoterieError } from '@coterie/errors';
import type { CallControl } from '@coterie/kv';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';
import type { PeerParts } from '../lifecycle/peer-parts.js';
import { errorForCall, noLeaderError } from '../replica/peer-errors.js';

/**
 * Turns a timeout without a known leader into ERR_NO_LEADER with the cause, for reads and writes alike. A write that
 * was sent to a former leader keeps ERR_TIMEOUT.
 *
 * @param outcome the outcome of a write that has not started
 */
export function explainNoLeader(
  error: unknown,
  lifecycle: Pick<PeerLifecycle, 'stage' | 'view'>,
  parts: PeerParts,
  { timeoutMs = parts.requestTimeoutMs }: CallControl,
  outcome?: 'not-applied',
): unknown {
  if (!(error instanceof CoterieError) || error.outcome === 'unknown') return error;
  const { replica } = lifecycle.stage;
  const leaderless = replica === undefined || replica.node.leader === 0;
  // Without a replica, ERR_NO_LEADER comes from the join and already has more detail.
  if (leaderless && (error.code === 'ERR_TIMEOUT' || (error.code === 'ERR_NO_LEADER' && replica !== undefined))) {
    const isMember = replica !== undefined || (parts.join ?? parts.discovery) !== undefined;
    const { problems, hadLeader } = lifecycle.view;
    return noLeaderError(problems, error, timeoutMs, outcome, isMember, hadLeader ? undefined : parts.name);
  }
  return outcome === undefined || error.outcome !== undefined ? error : errorForCall(error, outcome);
}
