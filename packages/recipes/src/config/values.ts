import { createHash } from 'node:crypto';
import { invalidWrite, type CoterieError } from '@coterie/errors';
import { isPlainObject, kindOf } from '@coterie/kv';
import { overLimit } from '../kernel/errors.js';
import { wellFormed } from '../kernel/names.js';
import { configLimits } from './limits.js';

/** @throws CoterieError ERR_INVALID_ARGUMENT unless it is a short string without control characters */
export function checkName(argument: string, name: unknown): asserts name is string {
  wellFormed(argument, name, configLimits.nameBytes);
  if (/\p{Cc}/u.test(name)) throw invalidWrite(argument, 'must not contain control characters');
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function commentOf(argument: string, comment: unknown): string {
  if (comment === undefined || comment === '') return '';
  wellFormed(argument, comment, configLimits.commentBytes);
  return comment;
}

/** The error for input above one of `configLimits`. */
export function tooLarge(what: string, limit: number, unit: string): CoterieError<'ERR_TOO_LARGE'> {
  return overLimit(`${what} exceeds the limit of ${limit} ${unit}`, limit);
}

/**
 * A frozen copy of a value that survives a round trip through JSON unchanged.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE
 */
export function jsonValueOf(key: string, value: unknown): unknown {
  // A lower bound of the JSON size. It also ends the walk early when many references share one object.
  let bytes = 0;
  const copy = (part: unknown, path: string, depth: number): unknown => {
    bytes += typeof part === 'string' ? part.length + 2 : 1;
    if (bytes > configLimits.releaseBytes) throw tooLarge(`the value of '${key}'`, configLimits.releaseBytes, 'bytes');
    if (part === null || typeof part === 'string' || typeof part === 'boolean') return part;
    // Adding zero turns -0 into 0, as JSON does.
    if (typeof part === 'number' && Number.isFinite(part)) return part + 0;
    if (!Array.isArray(part) && !isPlainObject(part)) {
      const kind = typeof part === 'object' ? 'a class instance' : typeof part === 'number' ? part : kindOf(part);
      throw invalidWrite('value', `of '${path}' must be JSON data, not ${kind}`);
    }
    if (depth === configLimits.depth)
      throw invalidWrite('value', `of '${key}' is circular or nested deeper than ${configLimits.depth} levels`);
    return Object.freeze(
      Array.isArray(part)
        ? Array.from(part, (each, index) => copy(each, `${path}[${index}]`, depth + 1))
        : Object.fromEntries(Object.keys(part).map((name) => [name, copy(part[name], `${path}.${name}`, depth + 1)])),
    );
  };
  return copy(value, key, 0);
}

/** Freezes arrays and plain objects recursively. Class instances, which a schema may produce, are left alone. */
export function deepFreeze<T>(value: T): T {
  if ((Array.isArray(value) || isPlainObject(value)) && !Object.isFrozen(value))
    for (const part of Object.values(Object.freeze(value))) deepFreeze(part);
  return value;
}

/** JSON with sorted object keys, so that equal values have equal text. */
export function canonicalJson(value: unknown): string {
  if (Array.isArray(value)) return `[${value.map(canonicalJson).join(',')}]`;
  if (!isPlainObject(value)) return JSON.stringify(value);
  const keys = Object.keys(value).filter((key) => value[key] !== undefined);
  const fields = keys.sort().map((key) => `${JSON.stringify(key)}:${canonicalJson(value[key])}`);
  return `{${fields.join(',')}}`;
}

/** SHA-256 in hexadecimal. */
export const sha256 = (text: string): string => createHash('sha256').update(text).digest('hex');
