import { inspect, isDeepStrictEqual } from 'node:util';
import { sameItem, type Item } from '../content.js';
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

/** The clients of a process make the same step, so each item is compared once. */
const results = new WeakMap<Accepted, WeakMap<Accepted, Map<string, boolean>>>();

/** Whether the listeners of a key must run when a client moves from one release to another. */
export function itemChanged(key: string, before: Accepted | undefined, after: Accepted | undefined): boolean {
  if (before === undefined || after === undefined) return (before ?? after)?.values.get(key) !== undefined;
  const steps = results.get(before) ?? new WeakMap<Accepted, Map<string, boolean>>();
  const known = steps.get(after) ?? new Map<string, boolean>();
  results.set(before, steps.set(after, known));
  if (!known.has(key)) known.set(key, differs(key, before, after));
  return known.get(key)!;
}

function differs(key: string, before: Accepted, after: Accepted): boolean {
  const [old, now] = [before.values.get(key), after.values.get(key)];
  try {
    // Functions are compared by identity, because a closure can depend on any item.
    if (!isDeepStrictEqual(old, now)) return true;
    if (isComparable(old, 0) && isComparable(now, 0)) return orderOf(old) !== orderOf(now);
    if (inspect(old) !== inspect(now)) return true;
  } catch {
    // A getter or an inspector of the application threw. The stored items still decide.
  }
  // The schema's output may have hidden state, so its input decides: all of it for a key that the schema made up.
  const [from, to] = [before.stored.content.get(key), after.stored.content.get(key)];
  if (from !== undefined || to !== undefined) return !sameItem(from, to);
  if (old === now) return false;
  const reordered = ([name, item]: [string, Item]): boolean => !sameItem(item, after.stored.content.get(name));
  return before.release.hash !== after.release.hash || [...before.stored.content].some(reordered);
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
