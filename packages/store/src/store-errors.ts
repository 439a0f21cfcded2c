import { CoterieError } from '@coterie/errors';

export const closedError = (): Error => new CoterieError('ERR_CLOSED', { message: 'the store is closed' });

/** The error for reading a revision below the compact revision. */
export function compactedError(revision: number, compactRevision: number): Error {
  const message = `revision ${revision} is compacted; the oldest is ${compactRevision}`;
  return new CoterieError('ERR_COMPACTED', { message, compactRevision });
}
