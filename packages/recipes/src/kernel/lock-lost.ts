import { CoterieError } from '@coterie/errors';

/** The error for using a lock or leadership that is no longer held. */
export function lockLost(what: string, why: string): CoterieError<'ERR_LOCK_LOST'> {
  return new CoterieError('ERR_LOCK_LOST', { message: `${what}: ${why}`, outcome: 'not-applied' });
}

/** Whether the store reports that a lease has ended, which it may notice before this process does. */
export function leaseIsGone(error: unknown): boolean {
  return error instanceof CoterieError && error.code === 'ERR_LEASE_NOT_FOUND';
}

/** Whether a failed write may have been applied, and so needs cleaning up. */
export function mayBeApplied(error: unknown): boolean {
  return !(error instanceof CoterieError) || error.outcome !== 'not-applied';
}
