import { CoterieError, type ErrorCode, type Outcome } from '@coterie/errors';
import type { SubmitRefusal } from '@coterie/raft';
import { replicatedLimits } from '@coterie/kv/commands';

/** Copies an error and sets the outcome of one write. */
export function withOutcome(error: CoterieError, outcome: Outcome): CoterieError {
  const { code, message, cause, ...fields } = error;
  return new CoterieError(code, { ...fields, message, ...(cause === undefined ? undefined : { cause }), outcome });
}

export function abortError(signal: AbortSignal, outcome: Outcome): CoterieError {
  return new CoterieError('ERR_ABORTED', { message: 'the call was aborted', cause: signal.reason, outcome });
}

/** ERR_CLOSED for a closed store. */
export function closedError(): CoterieError {
  return new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
}

/** The errors for a write that was never submitted before its deadline. A longer timeout would not help. */
const refusals = {
  noLeader: ['ERR_NO_LEADER', 'no leader was found before the deadline'],
  transferring: ['ERR_NO_LEADER', 'a leadership transfer was in progress until the deadline'],
  removed: ['ERR_NO_LEADER', 'the leader has been removed from the cluster'],
  quota: ['ERR_OVERLOADED', 'the leader had too many bytes uncommitted until the deadline', 'deadline'],
  overloaded: ['ERR_OVERLOADED', 'the disk, the store or the queue did not keep up until the deadline', 'deadline'],
  closed: ['ERR_CLOSED', 'the member has stopped'],
  crowded: [
    'ERR_OVERLOADED',
    `the limit of ${replicatedLimits.sessions} sessions (open processes that have written) is reached: a session is freed ` +
      'when its process closes, or has been silent for some minutes',
  ],
} as const satisfies Readonly<
  Record<SubmitRefusal | 'crowded', readonly [code: ErrorCode, message: string, reason?: string]>
>;

/** @param refused why the last submit was refused */
export function timeoutError(
  outcome: 'unknown' | 'not-applied',
  refused: keyof typeof refusals | undefined,
): CoterieError {
  if (outcome === 'not-applied' && refused !== undefined) {
    const [code, message, reason] = refusals[refused];
    return new CoterieError(code, { message, outcome, ...(reason && { reason }) });
  }
  const fate = outcome === 'unknown' ? 'was sent and may be applied' : 'was not sent';
  return new CoterieError('ERR_TIMEOUT', { message: `the deadline passed; the write ${fate}`, outcome });
}

export function overloadedError(open: number, bytes: number): CoterieError {
  return new CoterieError('ERR_OVERLOADED', {
    message: `${open} operations with ${bytes} bytes are already pending`,
    outcome: 'not-applied',
  });
}

export function resultGoneError(): CoterieError {
  return new CoterieError('ERR_RESULT_GONE', {
    message: 'the write was applied, but its result is no longer stored',
    outcome: 'applied',
  });
}

/** The error for a write whose session has ended, if it is unknown whether the write was applied. */
export function sessionExpiredError(): CoterieError {
  return new CoterieError('ERR_SESSION_EXPIRED', {
    message: 'the session expired while this process was unreachable; the write may have been applied',
    outcome: 'unknown',
  });
}
