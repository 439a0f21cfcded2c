import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import { OrderedIndex } from './ordered-index.js';

/** About what a span and a key take in memory, besides their characters. */
const spanBytes = 256;
const keyBytes = 64;
/** After every key, because keys have no characters above U+00FF. */
const unbounded = '\u0100';

/**
 * The spans of one disk image that scans have covered, and all keys in them. With the records in memory, a scan within
 * a span needs no LevelDB iterator, which costs two trips through the thread pool and an allocation per record.
 *
 * Memtables hide every later change of an image, so writes invalidate nothing.
 * When the limit is reached, all spans are dropped.
 */
export class ScannedKeys {
  #keys = new OrderedIndex();
  /** Spans neither overlap nor touch. */
  #starts = new OrderedIndex();
  readonly #ends = new Map<BinaryKey, BinaryKey>();
  readonly #limitBytes: number;
  #bytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** Some of the first `count` keys in scan order, without a gap. Empty only if the image has no key in the range. */
  get({ start, end = unbounded }: KeyRange, reverse: boolean, count: number): readonly BinaryKey[] | undefined {
    const from = this.#starts.before(reverse ? end : `${start}\0`);
    if (from === undefined) return undefined;
    const to = this.#ends.get(from)!;
    if (reverse && to < end) return undefined;
    const keys: BinaryKey[] = [];
    for (const key of reverse ? this.#keys.descending(start, end) : this.#keys.ascending(start, end))
      if (key < from || key >= to || keys.push(key) >= count) break;
    return keys.length > 0 || (from <= start && to >= end) ? keys : undefined;
  }

  /** Records the first keys of a range in scan order. An empty list means that the range has none. */
  set({ start, end = unbounded }: KeyRange, reverse: boolean, keys: readonly BinaryKey[]): void {
    const last = keys.at(-1);
    if (last !== undefined) [start, end] = reverse ? [last, end] : [start, `${last}\0`];
    const bytes = keys.reduce((sum, key) => sum + keyBytes + key.length, spanBytes + start.length + end.length);
    if (start >= end || bytes > this.#limitBytes) return;
    if (this.#bytes + bytes > this.#limitBytes) this.clear();
    for (const key of keys) if (this.#keys.add(key)) this.#bytes += keyBytes + key.length;
    for (let from; (from = this.#starts.before(`${end}\0`)) !== undefined && this.#ends.get(from)! >= start;) {
      const to = this.#ends.get(from)!;
      this.#starts.delete(from);
      this.#ends.delete(from);
      this.#bytes -= spanBytes + from.length + to.length;
      [start, end] = [from < start ? from : start, to > end ? to : end];
    }
    this.#starts.add(start);
    this.#ends.set(start, end);
    this.#bytes += spanBytes + start.length + end.length;
  }

  clear(): void {
    [this.#keys, this.#starts] = [new OrderedIndex(), new OrderedIndex()];
    this.#ends.clear();
    this.#bytes = 0;
  }
}
