import { CoterieError } from '@coterie/errors';
import { replacedText } from './cluster-history.js';

export function outdatedError(outcome: 'unknown' | 'not-applied'): CoterieError {
  const fate = outcome === 'unknown' ? 'may have been applied before' : 'refers to an earlier lease or revision';
  return new CoterieError('ERR_SESSION_EXPIRED', { message: `${replacedText}; the write ${fate}`, outcome });
}

/** The member, or the way to it, is gone. */
export function isGone(error: unknown): boolean {
  return error instanceof CoterieError && ['ERR_CLOSED', 'ERR_REMOVED'].includes(error.code);
}

/** The last try had only what those before it had left: the caller knows the time of the whole. */
export function timeoutError(what: string, timeoutMs: number, cause: unknown): CoterieError {
  return new CoterieError('ERR_TIMEOUT', { message: `${what} did not finish within ${timeoutMs} ms`, cause });
}

export function closedError(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the client is closed' });
}
