import { retryableCodes, type ErrorCode, type ErrorFields } from './codes.js';

/**
 * What happened to a failed write: it was not applied, it may have been applied (`'unknown'`), or it was applied but
 * its result is no longer stored.
 */
export type Outcome = 'not-applied' | 'unknown' | 'applied';

interface CoterieErrorBase extends Error {
  /** Repeating the call is safe and may succeed. Never true when `outcome` is `'unknown'`. */
  readonly retryable: boolean;
  /** Whether the write was applied. Set for writes only. */
  readonly outcome?: Outcome;
}

/** A union over the codes, so that `if (e.code === 'ERR_COMPACTED') e.compactRevision` compiles. */
export type CoterieError<C extends ErrorCode = ErrorCode> = {
  [P in C]: CoterieErrorBase & { readonly code: P } & ErrorFields[P];
}[C];

/** The fields of a new error: its message, its cause, the write's outcome, and the extra fields of its code. */
export interface ErrorInit {
  message: string;
  cause?: unknown;
  outcome?: Outcome;
  retryable?: boolean;
  [field: string]: unknown;
}

// Two copies of this package in one process must still recognise each other's errors, so the brand is a registered
// symbol.
const brand = Symbol.for('coterie.error');

function nameError(target: Error | typeof CoterieErrorImpl, name: string): void {
  Object.defineProperty(target, 'name', { value: name, configurable: true, writable: true });
}

class CoterieErrorImpl extends Error {
  readonly code: ErrorCode;
  readonly retryable: boolean;
  // Only declared: an error that is not of a write has no such field, also when it is printed.
  declare readonly outcome?: Outcome;

  constructor(code: ErrorCode, fields: ErrorInit) {
    const { message, cause, outcome, retryable, ...rest } = fields;
    super(message, cause === undefined ? undefined : { cause });
    this.code = code;
    if (outcome !== undefined) this.outcome = outcome;
    this.retryable = outcome !== 'unknown' && (retryable ?? retryableCodes.has(code));
    Object.assign(this, rest);
    // Node's own convention: whoever looks for an abort looks at the name
    // (https://dom.spec.whatwg.org/#aborting-ongoing-activities).
    const name = code === 'ERR_ABORTED' ? 'AbortError' : 'CoterieError';
    // And another one: the stack begins with name and code, as that is what an uncaught error shows. The engine writes
    // its first line when the stack is first read, from what the name is then.
    nameError(this, `${name} [${code}]`);
    Reflect.get(this, 'stack');
    nameError(this, name);
    Object.defineProperty(this, brand, { value: true });
  }

  static override [Symbol.hasInstance](value: unknown): boolean {
    return typeof value === 'object' && value !== null && (value as { [brand]?: boolean })[brand] === true;
  }
}

// Printed where an error is looked at, and the class is known to users by this name.
nameError(CoterieErrorImpl, 'CoterieError');

/**
 * The class of all Coterie errors. Check `code` to tell them apart.
 *
 * @example
 * ```ts
 * import { CoterieError } from 'coterie';
 *
 * function describe(error: unknown): string {
 *   if (error instanceof CoterieError && error.code === 'ERR_COMPACTED') return `start at ${error.compactRevision}`;
 *   return String(error);
 * }
 * ```
 */
export const CoterieError = CoterieErrorImpl as unknown as {
  new <C extends ErrorCode>(code: C, fields: ErrorInit): CoterieError<C>;
  readonly prototype: CoterieErrorBase;
  [Symbol.hasInstance](value: unknown): value is CoterieError;
};

/** Whether an error is a `CoterieError` with one of these codes. */
export function hasCode<C extends ErrorCode>(error: unknown, ...codes: readonly C[]): error is CoterieError<C> {
  return error instanceof CoterieError && codes.includes(error.code as C);
}
