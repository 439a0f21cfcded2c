import { CoterieError } from '@coterie/errors';
import type { KeyEntry, Kv, Range, RangeResult } from '@coterie/kv';
import { replicatedLimits } from '@coterie/kv/commands';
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
    // A delete of more keys than this is rejected.
    const { entries } = await kv.range(keys, { keysOnly: true, limit: replicatedLimits.changesPerRevision });
    return entries.filter(({ key }) => recipeAreaOf(key) !== undefined).length;
  } catch (error) {
    // A client may be allowed to delete keys that it cannot list.
    if (error instanceof CoterieError && error.code === 'ERR_PERMISSION') return 0;
    throw error;
  }
}

/** Prints a warning unless the count is 0. */
export function warnOfDeletedRecipeKeys(count: number): void {
  if (count === 0) return;
  printError(
    `warning: deleted ${count} recipe ${count === 1 ? 'key' : 'keys'} (under ~recipes/ or ~config). This releases ` +
      "locks and leadership, and erases counters and configuration. 'coterie del --keep-recipes' skips these keys.",
  );
}

const pageEntries = 1_000;

/**
 * The ranges between the recipe areas of a selection, omitting those that contain no key. A namespace can put an area
 * anywhere, so they are found by scanning the keys.
 *
 * @throws CoterieError ERR_TOO_LARGE if the ranges have more keys than a plain delete accepts
 */
export async function rangesWithoutRecipes(kv: Store, { prefix }: KeyRange): Promise<readonly Range<Bytes>[]> {
  const limit = replicatedLimits.changesPerRevision;
  const ranges: { gte: Bytes; lte: Bytes }[] = [];
  let current: { gte: Bytes; lte: Bytes } | undefined;
  let count = 0;
  let rest: Range<Bytes> = prefix === undefined ? { all: true } : { prefix };
  for (;;) {
    const page: RangeResult<KeyEntry<Bytes>> = await kv.range(rest, { keysOnly: true, limit: pageEntries });
    for (const { key } of page.entries) {
      if (recipeAreaOf(key) !== undefined) current = undefined;
      else if (++count > limit) {
        const message = `the selection has too many keys: the limit for one delete is ${limit}`;
        throw new CoterieError('ERR_TOO_LARGE', { message, limit });
      } else if (current === undefined || spansTopLevelArea(current.lte, key))
        ranges.push((current = { gte: key, lte: key }));
      else current.lte = key;
    }
    const last = page.entries.at(-1)?.key;
    if (!page.more || last === undefined) return ranges;
    const area = recipeAreaOf(last);
    const bound: { gt: Bytes } | { gte: Bytes } = area === undefined ? { gt: last } : { gte: endOf(area) };
    rest = prefix === undefined ? bound : { prefix, ...bound };
  }
}

/** An area that is empty during the scan may have keys by the time of the delete, when a lock is acquired. */
function spansTopLevelArea(from: Bytes, to: Bytes): boolean {
  return topLevelAreas.some((area) => area.compare(from) > 0 && area.compare(to) < 0);
}

/** The first key after an area. An area's prefix ends in an ASCII character, so the increment cannot overflow. */
function endOf(area: Bytes): Bytes {
  return Buffer.concat([area.subarray(0, -1), Uint8Array.of(area.at(-1)! + 1)]);
}
