import { completion } from '../completion.js';
import type { OrderedCursor, OrderedEntry, OrderedKey, OrderedRange, OrderedStore } from '../ordered/ordered-store.js';
import { SyncedBatches } from '../ordered/synced-batches.js';

/**
 * The before-image of a key that did not exist. A stored record is always longer. It is not empty, because
 * classic-level never frees its copy of an empty value (`DisposeSliceBuffer`).
 */
const absent = new Uint8Array(1);
export const isAbsent = (value: Uint8Array): boolean => value.length === absent.length;

/** Keys per read of {@link Spill.add}. */
const groupKeys = 1_024;
const sweepPageBytes = 512 * 1024;
/** A sweep reads more entries than are added meanwhile, so that it ends. */
const sweptPerAdded = 2;

const labelDigits = 12;
const separator = '\0\0';
const lastKey = '\u00ff';

/** Escapes NUL, so that entries sort by key first and by label second. */
const escaped = (key: OrderedKey): string => key.replaceAll('\0', '\0\x01');
const entryKey = (key: OrderedKey, label: number): OrderedKey =>
  `${escaped(key)}${separator}${label.toString(16).padStart(labelDigits, '0')}`;

function parseEntryKey(entry: OrderedKey): { readonly key: OrderedKey; readonly label: number } {
  const key = entry.slice(0, -(separator.length + labelDigits)).replaceAll('\0\x01', '\0');
  return { key, label: parseInt(entry.slice(-labelDigits), 16) };
}

export const nextPage = (cursor: OrderedCursor): Promise<readonly OrderedEntry[]> =>
  completion((done) => cursor.next(done));

type Values = readonly (Uint8Array | undefined)[];

/** {@link OrderedStore.getMany} as a promise. */
export const getValues = (store: OrderedStore, keys: readonly OrderedKey[]): Promise<Values> =>
  completion((done) => store.getMany(keys, undefined, done));

/**
 * Records that checkpoints have replaced, in a temporary ordered store.
 *
 * An entry is a key, a label, and the value that the key had before its first change under that label. The label is the
 * number of the newest old image, and never decreases. So the value of a key in image `n` is in its entry with the
 * lowest label from `n` on; without such an entry the key has not changed since. All images share the entries: the cost
 * of a checkpoint does not depend on the number of readers.
 */
export class Spill {
  readonly store: OrderedStore;
  /** The last entry that the running sweep has visited. */
  #swept: OrderedKey | undefined;
  #sweepDue = false;

  constructor(store: OrderedStore) {
    this.store = store;
  }

  /**
   * Copies the current values of keys from `source`, except those that have an entry under this label.
   *
   * @param progress called with the size of each group of keys that is done
   */
  async add(
    source: OrderedStore,
    keys: readonly OrderedKey[],
    label: number,
    progress: (keys: number) => void,
  ): Promise<void> {
    await this.#write(async (batches) => {
      for (let at = 0; at < keys.length; at += groupKeys) {
        const group = keys.slice(at, at + groupKeys);
        const entries = group.map((key) => entryKey(key, label));
        const [kept, current] = await Promise.all([getValues(this.store, entries), getValues(source, group)]);
        for (const [position, entry] of entries.entries()) {
          if (kept[position] === undefined) await batches.put(entry, current[position] ?? absent);
        }
        progress(group.length);
      }
    });
  }

  /** The before-image of a key for an image; undefined if the key has not changed since. */
  async find(key: OrderedKey, image: number): Promise<Uint8Array | undefined> {
    const [start, end] = [entryKey(key, image), escaped(`${key}\0`)];
    const cursor = this.store.iterate({ start, end, reverse: false, pageBytes: 1, pageRecords: 1 });
    try {
      return (await nextPage(cursor))[0]?.[1];
    } finally {
      cursor.close();
    }
  }

  /** The before-images of a range for an image, one per changed key, in the order of the range. No page is empty. */
  async *scan({ start, end, reverse, pageBytes }: OrderedRange, image: number): AsyncGenerator<OrderedEntry[], void> {
    const cursor = this.store.iterate({ start: escaped(start), end: escaped(end), reverse, pageBytes });
    // Held back until the next key, because the entries of one key may span pages.
    let pending: OrderedEntry | undefined;
    try {
      for (let page = await nextPage(cursor); page.length > 0; page = await nextPage(cursor)) {
        const found: OrderedEntry[] = [];
        for (const [entry, value] of page) {
          const { key, label } = parseEntryKey(entry);
          if (label < image) continue;
          if (pending !== undefined && pending[0] !== key) found.push(pending);
          // The lowest label comes first in a forward scan, and last in a reverse scan.
          if (reverse || pending?.[0] !== key) pending = [key, value];
        }
        if (found.length > 0) yield found;
      }
      if (pending !== undefined) yield [pending];
    } finally {
      cursor.close();
    }
  }

  /** An image was released, so some entries may have no reader left. */
  released(): void {
    this.#sweepDue = true;
  }

  /**
   * Deletes entries without a reader, in proportion to the number just added. Otherwise the spill would grow for as
   * long as readers overlap.
   *
   * @param images the numbers of the images that are in use
   */
  async sweep(added: number, images: readonly number[]): Promise<void> {
    if (this.#swept === undefined && !this.#sweepDue) return;
    if (this.#swept === undefined) this.#sweepDue = false;
    const start = this.#swept === undefined ? '' : `${this.#swept}\0`;
    const cursor = this.store.iterate({ start, end: lastKey, reverse: false, pageBytes: sweepPageBytes });
    let previous = this.#swept === undefined ? undefined : parseEntryKey(this.#swept);
    await this.#write(async (batches) => {
      for (let left = sweptPerAdded * added; left > 0;) {
        const page = await nextPage(cursor);
        this.#swept = page.at(-1)?.[0];
        if (page.length === 0) return;
        for (const [entry] of page) {
          const { key, label } = parseEntryKey(entry);
          // An entry serves the images above the previous label of its key, up to its own label.
          const above = previous?.key === key ? previous.label : 0;
          if (!images.some((image) => image > above && image <= label)) await batches.delete(entry);
          previous = { key, label };
        }
        left -= page.length;
      }
    }).finally(() => cursor.close());
  }

  async #write(fill: (batches: SyncedBatches) => Promise<void>): Promise<void> {
    const batches = new SyncedBatches(this.store);
    try {
      await fill(batches);
      await batches.flush();
    } finally {
      batches.discard();
    }
  }
}
