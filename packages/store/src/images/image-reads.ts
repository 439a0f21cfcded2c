import type { OrderedEntry, OrderedKey, OrderedRange, OrderedStore } from '../ordered/ordered-store.js';
import { isAbsent, nextPage, type Spill } from './spill.js';

/**
 * What an image is read from: the store as it is now, corrected by before-images.
 *
 * A read asks the store first and the spill second. A checkpoint writes in the opposite order, so a read that saw a
 * newer value always finds its before-image.
 */
export interface ImageSource {
  readonly store: OrderedStore;
  readonly number: number;
  /** Undefined while no checkpoint has written over the image. */
  spill(): Spill | undefined;
  /** Set once its before-images are gone. To be checked after each read: what that returned may be too new. */
  lost(): Error | undefined;
}

/** Replaces values just read from the store with those of the image. */
export async function restoreValues(
  spill: Spill,
  image: number,
  keys: readonly OrderedKey[],
  current: readonly (Uint8Array | undefined)[],
): Promise<readonly (Uint8Array | undefined)[]> {
  const restored = [...current];
  for (const [at, key] of keys.entries()) {
    const before = await spill.find(key, image);
    if (before !== undefined) restored[at] = isAbsent(before) ? undefined : before;
  }
  return restored;
}

/** The records of a range in an image. No page is empty; a page may hold up to twice what was asked for. */
export async function* imagePages(
  source: ImageSource,
  range: OrderedRange,
): AsyncGenerator<readonly OrderedEntry[], void> {
  const cursor = source.store.iterate(range);
  try {
    for (let rest = range; ;) {
      const page = await nextPage(cursor);
      const last = page.at(-1)?.[0];
      let covered = rest;
      if (last !== undefined) {
        const edge = range.reverse ? last : `${last}\0`;
        const [below, above] = [{ ...rest, end: edge }, { ...rest, start: edge }]; // prettier-ignore
        [covered, rest] = range.reverse ? [above, below] : [below, above];
      }
      const spill = source.spill();
      if (spill !== undefined) yield* restoredPages(page, spill.scan(covered, source.number), range.reverse);
      else if (last !== undefined) yield page;
      if (last === undefined) return;
    }
  } finally {
    cursor.close();
  }
}

/** Merges a page of the store with the before-images of its range, which fill many pages after a range delete. */
async function* restoredPages(
  page: readonly OrderedEntry[],
  beforeImages: AsyncIterable<readonly OrderedEntry[]>,
  reverse: boolean,
): AsyncGenerator<readonly OrderedEntry[], void> {
  const precedes = (a: OrderedKey, b: OrderedKey): boolean => (reverse ? a > b : a < b);
  let at = 0;
  for await (const befores of beforeImages) {
    const merged: OrderedEntry[] = [];
    for (const before of befores) {
      const [key, value] = before;
      while (at < page.length && precedes(page[at]![0], key)) merged.push(page[at++]!);
      if (page[at]?.[0] === key) at++;
      if (!isAbsent(value)) merged.push(before);
    }
    if (merged.length > 0) yield merged;
  }
  if (at < page.length) yield page.slice(at);
}
