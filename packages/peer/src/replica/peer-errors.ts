import { CoterieError, type Outcome } from '@coterie/errors';
import type { PeerProblems } from '../network/peer-problems.js';

/** The applied state cannot be read, while the log can: it may be built anew from another member's. */
export class DamagedStore extends Error {
  override readonly cause: CoterieError;

  constructor(cause: CoterieError) {
    super(cause.message);
    this.cause = cause;
  }
}

/** Whatever went wrong inside, as what a caller may see. */
export function asCoterieError(error: unknown, what: string): CoterieError {
  if (error instanceof CoterieError) return error;
  if (error instanceof DamagedStore) return error.cause;
  const text = error instanceof Error ? error.message : String(error);
  return new CoterieError('ERR_STORAGE', { message: `${what}: ${text}`, cause: error });
}

/** The reason why a peer stopped, as the error of one call. */
export function errorForCall(error: CoterieError, outcome: Outcome | undefined): CoterieError {
  const { code, message, retryable, ...fields } = error;
  const again = outcome === 'unknown' ? {} : { retryable };
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError(code, { ...fields, message, cause: error, ...again, ...known });
}

/**
 * What a call ends with that waited while no leader was known: one cause, one code, whatever was called.
 *
 * @param outcome of a write: it was never begun
 * @param member whether this peer is one yet
 */
export function noLeaderError(
  problems: PeerProblems,
  cause: CoterieError,
  timeoutMs: number,
  outcome: 'not-applied' | undefined,
  member: boolean,
): CoterieError {
  // The one thing about a first start that is not like any later one.
  const first = member ? '' : ' (a new cluster starts only when all its peers are connected)';
  const message = `no leader within ${timeoutMs} ms${first}. ${problems.describe()}`;
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError('ERR_NO_LEADER', { message, problems: problems.list(), cause, ...known });
}

export function removedError(): CoterieError {
  return new CoterieError('ERR_REMOVED', { message: 'this member has been removed from the cluster' });
}

export function closedError(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the peer is closed' });
}
