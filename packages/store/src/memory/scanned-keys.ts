import type { BinaryKey, KeyRange } from '@coterie/kv/commands';

/** About what a page and a key take in memory, besides their characters. */
const pageBytes = 256;
const keyBytes = 64;

/**
 * The keys that scans found at the beginning of a range of one disk image. With the records in memory, a repeated scan
 * then needs no LevelDB iterator, which costs three trips through the thread pool and an allocation per record.
 *
 * Memtables hide every later change of an image, so writes invalidate nothing.
 * When the limit is reached, all pages are dropped.
 */
export class ScannedKeys {
  readonly #pages = new Map<string, readonly BinaryKey[]>();
  readonly #limitBytes: number;
  #bytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The first keys in scan order. Empty only if the image has no key in the range. */
  get(range: KeyRange, reverse: boolean): readonly BinaryKey[] | undefined {
    return this.#pages.get(idOf(range, reverse));
  }

  set(range: KeyRange, reverse: boolean, keys: readonly BinaryKey[]): void {
    const id = idOf(range, reverse);
    if (keys.length <= (this.#pages.get(id)?.length ?? -1)) return;
    const bytes = keys.reduce((sum, key) => sum + keyBytes + key.length, pageBytes + id.length);
    if (this.#bytes + bytes > this.#limitBytes) this.clear();
    if (bytes > this.#limitBytes) return;
    this.#bytes += bytes;
    this.#pages.set(id, keys);
  }

  clear(): void {
    this.#pages.clear();
    this.#bytes = 0;
  }
}

function idOf({ start, end }: KeyRange, reverse: boolean): string {
  return `${reverse ? '<' : '>'}${start.length} ${start}${end === undefined ? '' : ` ${end}`}`;
}
