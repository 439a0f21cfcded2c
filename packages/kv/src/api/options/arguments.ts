import { isUint8Array } from 'node:util/types';
import { invalid } from '@coterie/errors';

/** Describes a value's type for a message. It never shows the content, which may be secret or huge. */
export function kindOf(value: unknown): string {
  if (value === null) return 'null';
  if (Array.isArray(value)) return 'an array';
  return typeof value === 'object' ? 'an object' : typeof value;
}

/** Whether a value is a `Uint8Array` or `Buffer` of any realm. */
export const isBytes: (value: unknown) => value is Uint8Array = isUint8Array;

/**
 * Whether a value is a plain object of any realm: its prototype is null or a root. Only plain objects are ranges,
 * because a class instance may be a key for a codec.
 */
export function isPlainObject(value: unknown): value is Readonly<Record<string, unknown>> {
  if (typeof value !== 'object' || value === null) return false;
  const prototype: unknown = Object.getPrototypeOf(value);
  return prototype === null || Object.getPrototypeOf(prototype) === null;
}

/** Checks by shape, because test runners and workers have their own `AbortSignal` classes. */
export function isSignal(value: unknown): value is AbortSignal {
  if (typeof value !== 'object' || value === null) return false;
  const signal = value as Partial<AbortSignal>;
  return (
    typeof signal.aborted === 'boolean' &&
    typeof signal.addEventListener === 'function' &&
    typeof signal.removeEventListener === 'function'
  );
}

/** Validates an optional boolean. Default false. */
export function flag(value: boolean | undefined, argument: string): boolean {
  if (value === undefined) return false;
  if (typeof value !== 'boolean') throw invalid(argument, `must be a boolean, not ${kindOf(value)}`);
  return value;
}

/** Validates an optional choice of strings. */
export function choice<const T extends string>(
  value: T | undefined,
  words: readonly T[],
  argument: string,
): T | undefined {
  if (value === undefined || words.includes(value)) return value;
  throw invalid(argument, `must be one of ${words.map((word) => `'${word}'`).join(', ')}`);
}

/** Validates a safe integer of at least `min`. */
export function integer(value: unknown, argument: string, min = Number.MIN_SAFE_INTEGER): number {
  if (typeof value !== 'number') throw invalid(argument, `must be a number, not ${kindOf(value)}`);
  if (!Number.isSafeInteger(value) || value < min) {
    const from = min === Number.MIN_SAFE_INTEGER ? '' : ` of at least ${min}`;
    throw invalid(argument, `must be a safe integer${from}, not ${value}`);
  }
  // Normalizes -0, so that it is encoded like 0.
  return value === 0 ? 0 : value;
}

/** Validates an optional safe integer of at least `min`. */
export function optionalInteger(value: number | undefined, argument: string, min?: number): number | undefined {
  return value === undefined ? undefined : integer(value, argument, min);
}

/** Checks that an optional object has these methods. */
export function checkMethods(argument: string, value: unknown, names: readonly string[]): void {
  if (value === undefined) return;
  for (const name of names) {
    const method: unknown =
      typeof value === 'object' && value !== null ? (value as Record<string, unknown>)[name] : undefined;
    if (typeof method !== 'function') throw invalid(`${argument}.${name}`, 'must be a function');
  }
}
