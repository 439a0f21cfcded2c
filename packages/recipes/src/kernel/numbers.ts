import { invalidWrite } from '@coterie/errors';
import { kindOf } from '@coterie/kv';

/** The shortest TTL that the store accepts. */
export const ttlMsMin = 100;
/** The longest TTL that a recipe accepts: a year. */
export const yearMs = 365 * 86_400_000;

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function numberIn(value: unknown, argument: string, min: number, max: number): number {
  if (typeof value === 'number' && value >= min && value <= max) return value;
  throw invalidWrite(argument, `must be a number from ${min} to ${max}, not ${shown(value)}`);
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function integerIn(value: unknown, argument: string, min: number, max: number): number {
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value;
  throw invalidWrite(argument, `must be an integer from ${min} to ${max}, not ${shown(value)}`);
}

/** A non-negative safe integer as text that sorts in numeric order. */
export const sortable = (n: number): string => String(n).padStart(16, '0');

const shown = (value: unknown): string => (typeof value === 'number' ? String(value) : kindOf(value));

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkInteger(
  argument: string,
  value: unknown,
  min: number,
  max = Number.MAX_SAFE_INTEGER,
): asserts value is number {
  if (Number.isSafeInteger(value) && (value as number) >= min && (value as number) <= max) return;
  const range = max === Number.MAX_SAFE_INTEGER ? `of at least ${min}` : `from ${min} to ${max}`;
  throw invalidWrite(argument, `must be an integer ${range}`);
}
