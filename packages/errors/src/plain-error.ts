import type { ErrorCode } from './codes.js';
import { CoterieError, type Outcome } from './coterie-error.js';

/** A {@link CoterieError} as structured-cloneable data, for sending to another thread or over a socket. */
export interface PlainError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly retryable: boolean;
  readonly outcome?: Outcome;
  readonly fields: Readonly<Record<string, unknown>>;
  /** Set only between threads. A remote client must not see a server's stack traces. */
  readonly cause?: PlainCause;
}

/** An error's cause as plain data. Structured clone would drop properties such as `code` and `syscall`. */
export type PlainCause =
  | PlainError
  | {
      readonly name: string;
      readonly message: string;
      /** Its stack and its properties with primitive values. */
      readonly properties: Readonly<Record<string, unknown>>;
      readonly cause?: PlainCause;
    };

/** A chain of causes may be a cycle. */
const causesMax = 8;

/**
 * Takes an error apart for a boundary. Anything that is not a CoterieError becomes `ERR_STORAGE` with its text: no
 * fault is lost.
 */
export function toPlainError(error: unknown): PlainError {
  if (!(error instanceof CoterieError)) {
    return { code: 'ERR_STORAGE', message: `unexpected fault: ${String(error)}`, retryable: false, fields: {} };
  }
  const { code, message, retryable, outcome, ...fields } = error as CoterieError & Record<string, unknown>;
  delete fields['cause'];
  delete fields['stack'];
  return { code, message: error.message, retryable, ...(outcome === undefined ? {} : { outcome }), fields };
}

/** Like {@link toPlainError}, with the chain of causes. */
export function toPlainErrorWithCause(error: unknown): PlainError {
  return { ...toPlainError(error), ...plainCause(error instanceof CoterieError ? error.cause : error, causesMax) };
}

function plainCause(error: unknown, left: number): { readonly cause?: PlainCause } {
  // An error of Node.js itself is no instance of a test sandbox's `Error`.
  if (left === 0 || typeof error !== 'object' || error === null || !('message' in error)) return {};
  const { name, message, stack, cause } = error as Error;
  const next = plainCause(cause, left - 1);
  if (error instanceof CoterieError) return { cause: { ...toPlainError(error), ...next } };
  const primitive = Object.entries(error).filter(([, value]) => /^(string|number|boolean)$/.test(typeof value));
  return { cause: { name, message, properties: { ...Object.fromEntries(primitive), stack }, ...next } };
}

function revivedCause(plain: PlainCause | undefined): Error | undefined {
  // It may come from a socket.
  if (typeof plain !== 'object' || plain === null) return undefined;
  if ('fields' in plain) return fromPlainError(plain);
  const cause = revivedCause(plain.cause);
  const error = new Error(plain.message, cause === undefined ? undefined : { cause });
  Object.defineProperty(error, 'name', { value: plain.name, configurable: true, writable: true });
  return Object.assign(error, plain.properties);
}

/** Puts an error together again on the other side. */
export function fromPlainError(plain: PlainError): CoterieError {
  const { code, message, retryable, outcome, fields } = plain;
  const known = outcome === undefined ? {} : { outcome };
  return new CoterieError(code, { ...fields, message, retryable, ...known, cause: revivedCause(plain.cause) });
}
