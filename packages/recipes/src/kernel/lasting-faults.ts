import { CoterieError } from '@coterie/errors';

/** Whether this process lacks a permission, which a retry cannot fix. */
export function isForbidden(error: unknown): error is CoterieError {
  return error instanceof CoterieError && error.code === 'ERR_PERMISSION';
}

/** Whether a write was refused for lack of space. A full quota still accepts writes that add no bytes. */
export function storeIsFull(error: unknown): boolean {
  return error instanceof CoterieError && error.code === 'ERR_NO_SPACE';
}

/** Whether the store is closed, which is final. */
export function storeIsClosed(error: unknown): boolean {
  return error instanceof CoterieError && error.code === 'ERR_CLOSED';
}

/**
 * Whether a watch ended because the cluster does not have its revision: the reader was too slow, or the cluster was
 * restored, recovered or bootstrapped again. A new watch of the current state works.
 */
export function revisionIsGone(error: unknown): boolean {
  return error instanceof CoterieError && (error.code === 'ERR_COMPACTED' || error.code === 'ERR_FUTURE_REVISION');
}
