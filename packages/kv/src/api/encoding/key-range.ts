import { invalid } from '@coterie/errors';
import { prefixEnd, prefixRange } from '../../command/key-range.js';
import type { BinaryKey, KeyRange } from '../../command/binary-key.js';
import { isPlainObject, kindOf } from '../options/arguments.js';

const rangeProperties: ReadonlySet<string> = new Set(['all', 'prefix', 'gte', 'gt', 'lt', 'lte']);

/**
 * The range of a whole namespace. Keys are not empty, so it excludes the prefix itself: a view does not read or delete
 * a key that it cannot name.
 */
function namespaceRange(namespace: BinaryKey): KeyRange {
  if (namespace === '') return { start: '' };
  return between(`${namespace}\0`, prefixEnd(namespace));
}

function between(start: BinaryKey, end: BinaryKey | undefined): KeyRange {
  if (end === undefined) return { start };
  // Crossed bounds become an empty range, so that lower layers never see an end before a start.
  return { start, end: end < start ? start : end };
}

/** Encodes a bound as a binary key with the view's namespace. */
export type BoundEncoder = (bound: unknown, argument: string) => BinaryKey;

/**
 * Converts a range object into a key range within a namespace.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT for anything that could select more than intended: `{}`, only undefined
 *   bounds, unknown properties
 */
export function parseRange(range: unknown, argument: string, namespace: BinaryKey, encode: BoundEncoder): KeyRange {
  if (!isPlainObject(range)) throw invalid(argument, `must be a range, a plain object, not ${kindOf(range)}`);
  for (const name of Reflect.ownKeys(range)) {
    if (typeof name === 'symbol' || !rangeProperties.has(name)) {
      throw invalid(`${argument}.${String(name)}`, 'is not a property of a range');
    }
  }
  const { all, prefix, gte, gt, lt, lte } = range;
  if (all !== undefined) return wholeRange(range, argument, namespace);
  if (gte !== undefined && gt !== undefined) throw invalid(`${argument}.gt`, 'excludes gte');
  if (lte !== undefined && lt !== undefined) throw invalid(`${argument}.lt`, 'excludes lte');
  const noBound = gte === undefined && gt === undefined && lt === undefined && lte === undefined;
  if (prefix === undefined && noBound) {
    throw invalid(argument, 'has no bound; use { all: true } to select every key');
  }
  let { start, end } =
    prefix === undefined ? namespaceRange(namespace) : prefixRange(encode(prefix, `${argument}.prefix`));
  if (gte !== undefined) start = later(start, encode(gte, `${argument}.gte`));
  if (gt !== undefined) start = later(start, `${encode(gt, `${argument}.gt`)}\0`);
  if (lt !== undefined) end = earlier(end, encode(lt, `${argument}.lt`));
  if (lte !== undefined) end = earlier(end, `${encode(lte, `${argument}.lte`)}\0`);
  return between(start, end);
}

function wholeRange(range: Readonly<Record<string, unknown>>, argument: string, namespace: BinaryKey): KeyRange {
  if (range['all'] !== true) throw invalid(`${argument}.all`, 'must be true or omitted');
  for (const [name, value] of Object.entries(range)) {
    if (name !== 'all' && value !== undefined) throw invalid(`${argument}.${name}`, 'excludes all');
  }
  return namespaceRange(namespace);
}

function later(a: BinaryKey, b: BinaryKey): BinaryKey {
  return a < b ? b : a;
}

function earlier(a: BinaryKey | undefined, b: BinaryKey): BinaryKey {
  return a === undefined || b < a ? b : a;
}
