import { hasCode } from '@coterie/errors';
import type { Kv, Range } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
import { keyPages, rangeAfter, type ListKeys } from '@coterie/kv/parts';
import { printError } from './errors.js';
import type { KeyRange, KeySelection } from './key-selection.js';

type Bytes = Uint8Array;
type Store = Kv<Bytes, Bytes>;

/** What recipe keys start with, at the top level or after the prefix of a namespace. */
const marker = /^~config|~config[\w-]*\/|~recipes\//;
const topLevelAreas = [Buffer.from('~config'), Buffer.from('~recipes/')];

/** The prefix of the recipe area that contains this key, such as `tenant/~recipes/`. Undefined for other keys. */
export function recipeAreaOf(key: Bytes): Bytes | undefined {
  const match = marker.exec(Buffer.from(key).toString('latin1'));
  return match === null ? undefined : key.subarray(0, match.index + match[0].length);
}

/** The number of recipe keys that deleting this selection would remove. */
export async function countRecipeKeys(kv: Store, keys: KeySelection): Promise<number> {
  if (keys instanceof Uint8Array) return recipeAreaOf(keys) === undefined ? 0 : 1;
  try {
    const list: ListKeys<Bytes> = (after, read) => kv.range(rangeAfter<Bytes>(keys, after), read);
    let count = 0;
    for await (const page of keyPages(list)) count += page.keys.filter((key) => recipeAreaOf(key) !== undefined).length;
    return count;
  } catch (error) {
    // A client may be allowed to delete keys that it cannot list.
    if (hasCode(error, 'ERR_PERMISSION')) return 0;
    throw error;
  }
}

/** Prints a warning unless the count is 0. */
export function warnOfDeletedRecipeKeys(count: number): void {
  if (count === 0) return;
  printError(
    `warning: deleted ${count} recipe ${count === 1 ? 'key' : 'keys'} (under ~recipes/ or ~config). This releases ` +
      "locks and leadership, and erases counters, jobs and configuration. 'coterie del --keep-recipes' skips them.",
  );
}

/** This many ranges fit in one command even with the longest keys. */
const rangesPerTxn = 100;

/**
 * The ranges between the recipe areas of a selection, omitting those that contain no key. A namespace can put an area
 * anywhere, so they are found by scanning the keys. Yields at least one batch, each with the keys of one transaction.
 */
export async function* rangesWithoutRecipes(kv: Store, selection: KeyRange): AsyncGenerator<readonly Range<Bytes>[]> {
  const list: ListKeys<Bytes> = (after, read) => {
    const area = after && recipeAreaOf(after);
    if (area === undefined) return kv.range(rangeAfter<Bytes>(selection, after), read);
    return kv.range({ prefix: selection.prefix, gte: endOf(area) } as Range<Bytes>, read);
  };
  let ranges: { gte: Bytes; lte: Bytes }[] = [];
  let current: { gte: Bytes; lte: Bytes } | undefined;
  let count = 0;
  for await (const { keys } of keyPages(list)) {
    for (const key of keys) {
      const kept = recipeAreaOf(key) !== undefined;
      if (kept || (current !== undefined && spansTopLevelArea(current.lte, key))) current = undefined;
      if (kept) continue;
      if (count === replicatedLimits.changesPerRevision || (current === undefined && ranges.length === rangesPerTxn)) {
        yield ranges;
        [ranges, current, count] = [[], undefined, 0];
      }
      count++;
      if (current === undefined) ranges.push((current = { gte: key, lte: key }));
      else current.lte = key;
    }
  }
  yield ranges;
}

/** An area that is empty during the scan may have keys by the time of the delete, when a lock is acquired. */
function spansTopLevelArea(from: Bytes, to: Bytes): boolean {
  return topLevelAreas.some((area) => area.compare(from) > 0 && area.compare(to) < 0);
}

/** The first key after an area. An area's prefix ends in an ASCII character, so the increment cannot overflow. */
function endOf(area: Bytes): Bytes {
  return Buffer.concat([area.subarray(0, -1), Uint8Array.of(area.at(-1)! + 1)]);
}
