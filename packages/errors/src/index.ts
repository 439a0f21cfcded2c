/**
 * The error class, error codes and always-enabled assertions that all Coterie packages share.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { CoterieError } from '@coterie/errors';
 *
 * const message = 'revision 3 is compacted; the oldest is 7';
 * const error = new CoterieError('ERR_COMPACTED', { message, compactRevision: 7 });
 * console.log(error.code, error.retryable);
 * ```
 */
export { retryableCodes, type ErrorCode, type ErrorFields, type PeerTrouble } from './codes.js';
export { CoterieError, hasCode, type ErrorInit, type Outcome } from './coterie-error.js';
export { describeThrown } from './describe-thrown.js';
export { invalid, invalidWrite } from './invalid.js';
export {
  fromPlainError,
  toPlainError,
  toPlainErrorWithCause,
  type PlainCause,
  type PlainError,
} from './plain-error.js';
export { invariant, InvariantError } from './assert.js';
