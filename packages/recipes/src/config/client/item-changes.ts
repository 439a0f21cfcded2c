import { inspect, isDeepStrictEqual } from 'node:util';
import { hashOf, sameItem, type Item } from '../content.js';
import { configLimits } from '../limits.js';
import type { Accepted } from './live-state.js';

/** The types whose whole state `isDeepStrictEqual` compares. A subclass could add private fields. */
const records = new Set<unknown>([null, Object.prototype, Array.prototype]);
const collections = new Set<unknown>([Map.prototype, Set.prototype]);
const scalars = new Set<unknown>([
  Date.prototype,
  RegExp.prototype,
  URL.prototype,
  Uint8Array.prototype,
  Buffer.prototype,
]);

/** What is compared of one key in one release. A waiting call keeps it, so it must not refer to the other items. */
export interface ItemState {
  readonly value: unknown;
  readonly stored?: Item | undefined;
  /** For an object whose key the schema made up: a hash of all stored items, with the order of their keys. */
  readonly inputHash?: string | undefined;
}

const inputHashes = new WeakMap<Accepted, string>();

/** The state of a key in a release, or before the first one. */
export function itemStateOf(key: string, accepted: Accepted | undefined): ItemState {
  const value = accepted?.values.get(key);
  const stored = accepted?.stored.content.get(key);
  if (accepted === undefined || stored !== undefined || typeof value !== 'object') return { value, stored };
  if (!inputHashes.has(accepted)) inputHashes.set(accepted, hashOf(accepted.stored.content, JSON.stringify));
  return { value, inputHash: inputHashes.get(accepted) };
}

/** The clients of a process make the same step, so each item is compared once. */
const results = new WeakMap<Accepted, WeakMap<Accepted, Map<string, boolean>>>();

/** Whether the listeners of a key must run when a client moves from one release to another. */
export function itemChanged(key: string, before: Accepted | undefined, after: Accepted | undefined): boolean {
  if (before === undefined || after === undefined) return (before ?? after)?.values.get(key) !== undefined;
  const steps = results.get(before) ?? new WeakMap<Accepted, Map<string, boolean>>();
  const known = steps.get(after) ?? new Map<string, boolean>();
  results.set(before, steps.set(after, known));
  if (!known.has(key)) known.set(key, differs(itemStateOf(key, before), itemStateOf(key, after)));
  return known.get(key)!;
}

/** Whether a listener that has received `before` must be called with `after`. */
export function differs(before: ItemState, after: ItemState): boolean {
  const old = before.value;
  const now = after.value;
  try {
    // Functions are compared by identity, because a closure can depend on any item.
    if (!isDeepStrictEqual(old, now)) return true;
    if (isComparable(old, 0) && isComparable(now, 0)) return orderOf(old) !== orderOf(now);
    if (inspect(old) !== inspect(now)) return true;
  } catch {
    // A getter or an inspector of the application threw. The stored items still decide.
  }
  // The schema's output may have hidden state, so its input decides: all of it for a key that the schema made up.
  if (before.stored !== undefined || after.stored !== undefined) return !sameItem(before.stored, after.stored);
  return old !== now && before.inputHash !== after.inputHash;
}

/** A text that shows the order of keys and entries, which `isDeepStrictEqual` ignores. */
const orderOf = (value: unknown): string =>
  JSON.stringify(value, (_, part: unknown) =>
    part instanceof Map || part instanceof Set ? [...(part as Iterable<unknown>)] : typeof part === 'bigint' ? 0 : part,
  );

function isComparable(value: unknown, depth: number): boolean {
  if (typeof value !== 'object' || value === null) return typeof value !== 'function';
  const prototype: unknown = Object.getPrototypeOf(value);
  if (scalars.has(prototype)) return true;
  // The limit also ends a cycle.
  if (depth > configLimits.depth) return false;
  const isPartComparable = (part: unknown): boolean => isComparable(part, depth + 1);
  if (collections.has(prototype)) return [...(value as Iterable<unknown>)].every(isPartComparable);
  const parts: unknown[] = Object.values(value);
  const hidden = Reflect.ownKeys(value).length - parts.length - Number(Array.isArray(value));
  return records.has(prototype) && hidden === 0 && parts.every(isPartComparable);
}
