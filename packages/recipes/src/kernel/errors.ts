import { CoterieError, hasCode } from '@coterie/errors';

/** Whether this process lacks a permission, which a retry cannot fix. */
export const isForbidden = (error: unknown): error is CoterieError => hasCode(error, 'ERR_PERMISSION');

/** Whether a write was refused for lack of space. A full quota still accepts writes that add no bytes. */
export const storeIsFull = (error: unknown): boolean => hasCode(error, 'ERR_NO_SPACE');

/** Whether the store is closed, which is final. */
export const storeIsClosed = (error: unknown): boolean => hasCode(error, 'ERR_CLOSED');

/**
 * Whether a watch ended because the cluster does not have its revision: the reader was too slow, or the cluster was
 * restored, recovered or bootstrapped again. A new watch of the current state works.
 */
export const revisionIsGone = (error: unknown): boolean => hasCode(error, 'ERR_COMPACTED', 'ERR_FUTURE_REVISION');

/** Whether an error comes from an outage, which ends without an operator. */
export const isOutage = (error: unknown): boolean =>
  hasCode(error, 'ERR_NO_LEADER', 'ERR_OVERLOADED', 'ERR_RESULT_GONE', 'ERR_SESSION_EXPIRED', 'ERR_TIMEOUT');

/** Whether a later attempt can succeed although no operator has acted. Any other error is lasting. */
export function isPassing(error: unknown): boolean {
  if (isOutage(error) || revisionIsGone(error) || leaseIsGone(error)) return true;
  return error instanceof CoterieError && error.retryable && !storeIsFull(error);
}

export const isLasting = (error: unknown): boolean => !isPassing(error);

/** The error for a conflict that repeating the call cannot resolve. */
export function finalConflict(message: string): CoterieError<'ERR_CONFLICT'> {
  return new CoterieError('ERR_CONFLICT', { message, outcome: 'not-applied', retryable: false });
}

/** The error for using a lock or leadership that is no longer held. */
export function lockLost(what: string, why: string): CoterieError<'ERR_LOCK_LOST'> {
  return new CoterieError('ERR_LOCK_LOST', { message: `${what}: ${why}`, outcome: 'not-applied' });
}

/** Whether the store reports that a lease has ended, which it may notice before this process does. */
export const leaseIsGone = (error: unknown): boolean => hasCode(error, 'ERR_LEASE_NOT_FOUND');

/** Whether a failed write may have been applied, and so needs cleaning up. */
export function mayBeApplied(error: unknown): boolean {
  return !(error instanceof CoterieError) || error.outcome !== 'not-applied';
}

/**
 * The error of a call that has run the application's code, which may have written. It must not claim that nothing
 * happened, or that a retry is safe. It is copied, because the original is true of its own step, and may be shared.
 * The copy keeps the stack, which leads to the application's code.
 *
 * @param isIdempotent the code may run again, so a failed read stays retryable
 */
export function afterUserCode(error: unknown, isIdempotent = false): unknown {
  if (!(error instanceof CoterieError)) return error;
  if (error.outcome !== 'not-applied' && (isIdempotent || !error.retryable)) return error;
  const { code, message, stack, cause = error, ...fields } = error;
  return new CoterieError(code, { ...fields, message, stack, cause, outcome: 'unknown' });
}

/** A copy of a peer's failure for a call that writes. */
export function withOutcome(failure: CoterieError, outcome: 'not-applied' | 'unknown'): CoterieError {
  const { code, message, ...fields } = failure;
  return new CoterieError(code, { ...fields, message, cause: failure, outcome });
}

/** Whether a write was refused as a whole, although a part of it might fit. */
export const batchIsRefused = (error: unknown): boolean =>
  hasCode(error, 'ERR_TOO_LARGE', 'ERR_TOO_MANY_OPS', 'ERR_NO_SPACE');

/** The error of a call on a closed recipe. */
export function closedError(what: string): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: `${what} is closed`, outcome: 'not-applied' });
}

/** The error for input that exceeds a limit. */
export function overLimit(message: string, limit: number): CoterieError<'ERR_TOO_LARGE'> {
  return new CoterieError('ERR_TOO_LARGE', { message, limit, outcome: 'not-applied' });
}
