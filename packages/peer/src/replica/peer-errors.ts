import { CoterieError, describeThrown, type Outcome } from '@coterie/errors';
import { describeFirstWait } from '@coterie/system';
import type { PeerProblems } from '../network/peer-problems.js';

/** The store is unreadable but the log is intact, so the state can be rebuilt from another member. */
export class DamagedStore extends Error {
  override readonly cause: CoterieError;

  constructor(cause: CoterieError) {
    super(cause.message);
    this.cause = cause;
  }
}

/** Converts any internal error to a `CoterieError`. */
export function asCoterieError(error: unknown, what: string): CoterieError {
  if (error instanceof CoterieError) return error;
  if (error instanceof DamagedStore) return error.cause;
  const text = error instanceof Error ? error.message : describeThrown(error);
  return new CoterieError('ERR_STORAGE', { message: `${what}: ${text}`, cause: error });
}

/** Copies an error of the peer for one call, with that call's outcome. */
export function errorForCall(error: CoterieError, outcome: Outcome | undefined): CoterieError {
  const { code, message, retryable, ...fields } = error;
  const again = outcome === 'unknown' ? {} : { retryable };
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError(code, { ...fields, message, cause: error, ...again, ...known });
}

/**
 * The error of any call that timed out while no leader was known.
 *
 * @param outcome set for a write, which was never proposed
 * @param member whether this peer is a member yet
 * @param starting the name of this peer, if it has had no leader since it started
 */
export function noLeaderError(
  problems: PeerProblems,
  cause: CoterieError,
  timeoutMs: number,
  outcome: 'not-applied' | undefined,
  member: boolean,
  starting: string | undefined,
): CoterieError {
  // Only a bootstrap needs all peers.
  const first = member ? '' : ' (a new cluster starts only when all its peers are connected)';
  const wait = starting === undefined ? '' : `${describeFirstWait(starting)}. `;
  const message = `no leader within ${Math.round(timeoutMs)} ms${first}. ${wait}${problems.describe()}`;
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError('ERR_NO_LEADER', { message, problems: problems.shown(), cause, ...known });
}

export function removedError(): CoterieError {
  return new CoterieError('ERR_REMOVED', { message: 'this member has been removed from the cluster' });
}

export function closedError(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the peer is closed' });
}
