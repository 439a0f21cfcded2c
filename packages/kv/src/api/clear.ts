import { hasCode, invalid } from '@coterie/errors';
import { storedKeysSymbol } from './encoding/codecs.js';
import type { Kv } from './kv.js';
import { checkMethods, isPlainObject, kindOf } from './options/arguments.js';
import type { CallOptions } from './options/call-options.js';
import { checkOptionNames } from './options/option-checks.js';
import { partlyApplied } from './outcome.js';
import type { Range } from './range.js';

/** Options of {@link clear}. `timeoutMs` applies to each request, not to the whole call. */
export interface ClearOptions extends CallOptions {
  /** Called after each slice with the number of keys deleted so far. Not called if one revision is enough. */
  onProgress?: ((deleted: number) => void) | undefined;
}

/** The result of {@link clear}. */
export interface Cleared {
  readonly deleted: number;
  /** The store's revision after the last delete. */
  readonly revision: number;
}

/** Reads up to `limit` keys of a range that follow `after`, at `revision` or else at the current one. */
export type ListKeys<K> = (
  after: K | undefined,
  read: { readonly limit: number; readonly keysOnly: true; readonly revision?: number },
) => Promise<KeyPage<K>>;

interface KeyPage<K> {
  readonly revision: number;
  readonly entries: readonly { readonly key: K; readonly createRevision: number }[];
  readonly more: boolean;
}

/** A tenth of what one revision may change, so that other writes wait only briefly behind a slice. */
const slice = { limit: 1_000, keysOnly: true } as const;

/**
 * Deletes a range of any size. A range that fits in one revision (10,000 keys and 64 MiB) is deleted atomically.
 *
 * A larger range is deleted in slices, in key order, which is **not atomic**: readers and watches see the states in
 * between, and keys that are written meanwhile may remain. After an error, earlier slices stay deleted, and its
 * `outcome` is then `'unknown'`. Call it again to delete the rest.
 *
 * @throws CoterieError ERR_INVALID_ARGUMENT, and the errors of `delete` and `range`
 */
export async function clear<K, V>(kv: Kv<K, V>, range: Range<K>, opts: ClearOptions = {}): Promise<Cleared> {
  checkArguments(kv, range, opts);
  const { onProgress, ...call } = opts;
  // The caller may reuse its object while the slices are deleted.
  const whole: Range<K> = { ...range };
  const done = await unlessTooLarge(kv.delete(whole, call));
  if (done !== undefined) return { deleted: done.deleted, revision: done.revision };
  // A key that is decoded and encoded again may be another one, outside the range.
  const view = (kv as { [storedKeysSymbol]?: () => Kv<K, V> })[storedKeysSymbol]?.() ?? kv;
  const list: ListKeys<K> = (after, read) => view.range(rangeAfter(whole, after), { ...call, ...read });
  let deleted = 0;
  const remove = async (gte: K, lte: K): Promise<Cleared> => {
    const part = await view.delete({ gte, lte } as Range<K>, call);
    deleted += part.deleted;
    return part;
  };
  return deleteInSlices(list, remove, onProgress).catch((error: unknown) => {
    throw partlyApplied(error, deleted > 0, `clear failed after it had deleted at least ${deleted} keys`);
  });
}

function checkArguments(kv: unknown, range: unknown, opts: unknown): void {
  checkMethods('kv', kv ?? null, ['range', 'delete']);
  // `delete` would take anything else for a single key.
  if (!isPlainObject(range)) throw invalid('range', `must be a plain object, not ${kindOf(range)}`);
  if (!isPlainObject(opts)) throw invalid('options', `must be a plain object, not ${kindOf(opts)}`);
  checkOptionNames('options.', opts, { signal: true, timeoutMs: true, onProgress: true });
  if (opts['onProgress'] !== undefined) checkMethods('options', opts, ['onProgress']);
}

/** The part of a range that follows one of its keys. */
export function rangeAfter<K>(range: Range<K>, gt: K | undefined): Range<K> {
  return gt === undefined ? range : { ...range, all: undefined, gte: undefined, gt };
}

/** Resolves to `undefined` if the write exceeds a limit. Such a write has changed nothing. */
export function unlessTooLarge<T>(write: Promise<T>): Promise<T | undefined> {
  return write.catch((error: unknown) => {
    if (hasCode(error, 'ERR_TOO_LARGE')) return undefined;
    throw error;
  });
}

/**
 * Lists a range in pages, including every key that exists from the first page to the last.
 *
 * Pages are read at the current revision, which needs no history and is cheap on members of every release. Writers
 * could prolong that without end. So while most of the listed keys are newer than the first page, pages are read at its
 * revision. At most twice the original number of keys, plus a page, are listed. If that revision is compacted, the next
 * page counts as the first.
 */
export async function* keyPages<K>(list: ListKeys<K>): AsyncGenerator<{ keys: K[]; revision: number }> {
  let after: K | undefined;
  let start: number | undefined;
  for (let newSurplus = 0, more = true; more;) {
    const at = newSurplus > 0 ? { revision: start! } : {};
    const page: KeyPage<K> = await list(after, { ...slice, ...at }).catch((error: unknown) => {
      if (!hasCode(error, 'ERR_COMPACTED')) throw error;
      [start, newSurplus] = [undefined, 0];
      return list(after, slice);
    });
    start ??= page.revision;
    for (const { createRevision } of page.entries) newSurplus += createRevision > start ? 1 : -1;
    const keys = page.entries.map(({ key }) => key);
    after = keys.at(-1);
    more = page.more;
    yield { keys, revision: page.revision };
  }
}

/** Deletes the listed keys. @param remove deletes from `first` to `last`, both included */
export async function deleteInSlices<K>(
  list: ListKeys<K>,
  remove: (first: K, last: K) => Promise<Cleared>,
  onProgress?: (deleted: number) => void,
): Promise<Cleared> {
  let [deleted, revision] = [0, 0];
  let size: number = slice.limit;
  for await (const { keys, revision: listed } of keyPages(list)) {
    revision = Math.max(revision, listed);
    // A refused delete reads its whole range, so the size that has worked grows only slowly.
    for (size = Math.min(2 * size, slice.limit); keys.length > 0;) {
      const count = Math.min(size, keys.length);
      const write = remove(keys[0]!, keys[count - 1]!);
      // The values are large, or keys were added in between. A single key always fits.
      const done = await (count > 1 ? unlessTooLarge(write) : write);
      if (done === undefined) size = count >> 1;
      else {
        keys.splice(0, count);
        deleted += done.deleted;
        revision = done.revision;
        onProgress?.(deleted);
      }
    }
  }
  return { deleted, revision };
}
