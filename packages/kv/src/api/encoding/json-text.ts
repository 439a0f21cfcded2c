import { invalid } from '@coterie/errors';
import { isMap, isPromise, isSet, isTypedArray } from 'node:util/types';
import { kindOf } from '../options/arguments.js';

/**
 * A value as JSON, refused where JSON would put something else in its place without a word: `{}` for a promise that
 * nobody awaited or a `Map`, `null` for `NaN` or an invalid date. What is inside of a value follows JSON's own rules.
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
  // It says itself what it is as JSON. Only where that is nothing it is asked again, for what it has said.
  if (text !== 'null' && text !== '{}') return undefined;
  const said: unknown = toJSON.call(value, '');
  if (typeof said === 'object' && said !== null) return whatAnObjectLoses(said, text);
  // Dates are numbers to whoever asks, those of libraries as well.
  return said !== null || isNoNumber(value) ? 'it is an invalid date or not a finite number' : undefined;
}

function whatAnObjectLoses(value: object, text: string): string | undefined {
  if (isPromise(value) || typeof (value as { readonly then?: unknown }).then === 'function')
    return 'it is a promise; await it first';
  if (text === 'null') return isNoNumber(value) ? 'it is no number' : undefined;
  // By what an object says that it is, so that those of other realms count.
  const kind = isMap(value) ? 'Map' : isSet(value) ? 'Set' : text === '{}' ? tagOf(value) : 'Object';
  // An array of numbers that is empty is no other value than one that is not.
  if (kind === 'Object' || isTypedArray(value)) return undefined;
  return `the contents of a value of type ${kind} would be lost; convert it to a plain object or an array`;
}

const tagOf = (value: object): string => Object.prototype.toString.call(value).slice('[object '.length, -1);

function isNoNumber(value: object): boolean {
  const { valueOf } = value as { readonly valueOf?: unknown };
  return typeof valueOf === 'function' && Number.isNaN(valueOf.call(value));
}
