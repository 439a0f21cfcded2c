import { CoterieError } from '@coterie/errors';

/** A write that failed before it was sent says so. */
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

/** A write that was applied and whose result cannot be read (`ERR_DECODING` of a previous value). */
export function unreadable(error: unknown): unknown {
  return withOutcome(error, 'applied');
}

function withOutcome(error: unknown, outcome: 'not-applied' | 'applied'): unknown {
  // The error was made for this call a moment ago and nobody has seen it yet.
  if (error instanceof CoterieError && error.outcome === undefined) {
    Object.defineProperty(error, 'outcome', { value: outcome, enumerable: true, configurable: true, writable: true });
  }
  return error;
}
