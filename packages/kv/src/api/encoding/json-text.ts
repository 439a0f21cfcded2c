import { invalid } from '@coterie/errors';
import { isMap, isPromise, isSet, isTypedArray } from 'node:util/types';
import { kindOf } from '../options/arguments.js';

/**
 * Serializes a value as JSON. It refuses values that JSON would silently replace: `{}` for a promise or a `Map`, and
 * `null` for `NaN` or an invalid date. Nested values follow JSON's own rules.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT
 */
export function jsonText(value: unknown, argument: string): string {
  let text: string | undefined;
  let lost: string | undefined;
  try {
    text = JSON.stringify(value);
    if (text === undefined) lost = `it is ${kindOf(value)}`;
    else if (typeof value === 'object' || typeof value === 'number') lost = whatIsLost(value, text);
  } catch (cause) {
    throw invalid(argument, 'cannot be written as JSON', cause);
  }
  if (text === undefined || lost !== undefined) throw invalid(argument, `cannot be written as JSON: ${lost}`);
  return text;
}

function whatIsLost(value: object | number | null, text: string): string | undefined {
  if (value === null) return undefined;
  if (typeof value === 'number') return text === 'null' ? `${value} would become null` : undefined;
  const { toJSON } = value as { readonly toJSON?: unknown };
  if (typeof toJSON !== 'function') return whatAnObjectLoses(value, text);
  // The value has `toJSON`. That is called again only if the result was empty, to see what it returned.
  if (text !== 'null' && text !== '{}') return undefined;
  const said: unknown = toJSON.call(value, '');
  if (typeof said === 'object' && said !== null) return whatAnObjectLoses(said, text);
  // Dates convert to numbers, including those of libraries.
  return said !== null || isNoNumber(value) ? 'it is an invalid date or not a finite number' : undefined;
}

function whatAnObjectLoses(value: object, text: string): string | undefined {
  if (isPromise(value) || typeof (value as { readonly then?: unknown }).then === 'function')
    return 'it is a promise; await it first';
  if (text === 'null') return isNoNumber(value) ? 'it is no number' : undefined;
  // Uses the object's tag, so that objects of other realms are recognized.
  const kind = isMap(value) ? 'Map' : isSet(value) ? 'Set' : text === '{}' ? tagOf(value) : 'Object';
  // An empty typed array is as valid as any other.
  if (kind === 'Object' || isTypedArray(value)) return undefined;
  return `the contents of a value of type ${kind} would be lost; convert it to a plain object or an array`;
}

const tagOf = (value: object): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

function isNoNumber(value: object): boolean {
  const { valueOf } = value as { readonly valueOf?: unknown };
  return typeof valueOf === 'function' && Number.isNaN(valueOf.call(value));
}
