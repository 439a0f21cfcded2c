import { CoterieError } from '@coterie/errors';

/** Marks the error of a write that was never sent with the outcome 'not-applied'. */
export function notSent(error: unknown): unknown {
  return withOutcome(error, 'not-applied');
}

/** Runs a step that comes before a write is sent, so that its errors have the outcome 'not-applied'. */
export function beforeSending<T>(step: () => T): T {
  try {
    return step();
  } catch (error) {
    throw notSent(error);
  }
}

/** Marks the error of an applied write whose result cannot be decoded with the outcome 'applied'. */
export function unreadable(error: unknown): unknown {
  return withOutcome(error, 'applied');
}

/**
 * The error of a call that takes several commits. That of one request says nothing about the others: earlier ones stay
 * applied, and later ones were not sent.
 *
 * @param hasWritten whether an earlier commit has changed something
 * @param progress starts the message
 */
export function partlyApplied(error: unknown, hasWritten: boolean, progress: string): unknown {
  if (!(error instanceof CoterieError) || (!hasWritten && error.outcome !== 'applied')) return error;
  const { code, message, stack: _stack, ...fields } = error;
  return new CoterieError(code, { ...fields, message: `${progress}: ${message}`, cause: error, outcome: 'unknown' });
}

function withOutcome(error: unknown, outcome: 'not-applied' | 'applied'): unknown {
  // The error was just created for this call, so modifying it is safe.
  if (error instanceof CoterieError && error.outcome === undefined) {
    Object.defineProperty(error, 'outcome', { value: outcome, enumerable: true, configurable: true, writable: true });
  }
  return error;
}
