import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import { partitionPoint } from '../history/change-run.js';
import { OrderedIndex } from './ordered-index.js';

/** What a span's objects take in memory, besides the characters of its bounds and its keys. */
const spanBytes = 384;
/** A span is split beyond this many bytes of keys, because every use walks all of them. */
const packedBytesMax = 2048;
const lengthBytes = 2;
/** After every key, because keys have no characters above U+00FF. */
const unbounded = '\u0100';

/** A range and all keys in it. */
interface Span {
  readonly start: BinaryKey;
  readonly end: BinaryKey;
  /** Each key after its length. As strings, they would take several times as much, and that on the heap. */
  readonly packed: Buffer;
}

/**
 * The spans of one disk image that scans have covered, and all keys in them. With the records in memory, a scan within
 * a span needs no LevelDB iterator, which costs two trips through the thread pool and an allocation per record.
 *
 * Memtables hide every later change of an image, so writes invalidate nothing.
 * When the limit is reached, all spans are dropped.
 */
export class ScannedKeys {
  /** Spans may touch, but do not overlap. */
  #starts = new OrderedIndex();
  readonly #spans = new Map<BinaryKey, Span>();
  readonly #limitBytes: number;
  #bytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Some of the first `count` keys in scan order, without a gap. Empty only if the image has no key in the range. */
  get({ start, end = unbounded }: KeyRange, reverse: boolean, count: number): readonly BinaryKey[] | undefined {
    let keys: readonly BinaryKey[] = [];
    while (start < end && keys.length < count) {
      const span = this.#before(reverse ? end : `${start}\0`);
      if (span === undefined || (reverse ? span.end < end : span.end <= start)) break;
      const within = unpack(span, start, end, reverse, count - keys.length);
      keys = keys.length === 0 ? within : keys.concat(within);
      if (reverse) end = span.start;
      else start = span.end;
    }
    return keys.length > 0 || start >= end ? keys : undefined;
  }

  /** Records the first keys of a range in scan order. An empty list means that the range has none. */
  set({ start, end = unbounded }: KeyRange, reverse: boolean, found: readonly BinaryKey[]): void {
    const last = found.at(-1);
    if (last !== undefined) [start, end] = reverse ? [last, end] : [start, `${last}\0`];
    const bytes = spanBytes + start.length + end.length + packedBytes(found);
    if (start >= end || bytes > this.#limitBytes) return;
    let keys = reverse ? found.toReversed() : found;
    const [from, to] = [start, end];
    for (let span; (span = this.#before(`${to}\0`)) !== undefined && span.end >= from;) {
      this.#starts.delete(span.start);
      this.#spans.delete(span.start);
      this.#bytes -= bytesOf(span);
      if (span.end > to) [keys, end] = [keys.concat(unpack(span, to, span.end)), span.end];
      if (span.start < from) [keys, start] = [unpack(span, span.start, from).concat(keys), span.start];
    }
    const spans = split(start, end, keys);
    const added = spans.reduce((sum, span) => sum + bytesOf(span), 0);
    if (this.#bytes + added > this.#limitBytes) this.clear();
    for (const span of spans) {
      this.#starts.add(span.start);
      this.#spans.set(span.start, span);
    }
    this.#bytes += added;
  }

  clear(): void {
    this.#starts = new OrderedIndex();
    this.#spans.clear();
    this.#bytes = 0;
  }

  /** The last span that starts before a key. */
  #before(key: BinaryKey): Span | undefined {
    const start = this.#starts.before(key);
    return start === undefined ? undefined : this.#spans.get(start);
  }
}

const packedBytes = (keys: readonly BinaryKey[]): number =>
  keys.reduce((sum, key) => sum + lengthBytes + key.length, 0);
const bytesOf = ({ start, end, packed }: Span): number => spanBytes + start.length + end.length + packed.length;
/** A substring would keep the string that it was cut from in memory. */
const copied = (key: BinaryKey): BinaryKey => (key === unbounded ? key : Buffer.from(key, 'latin1').toString('latin1'));

function split(start: BinaryKey, end: BinaryKey, keys: readonly BinaryKey[]): Span[] {
  const [bytes, half] = [packedBytes(keys), keys.length >> 1];
  if (bytes > packedBytesMax && half > 0)
    return [...split(start, keys[half]!, keys.slice(0, half)), ...split(keys[half]!, end, keys.slice(half))];
  const packed = Buffer.allocUnsafeSlow(bytes);
  packed.write(keys.map((key) => String.fromCharCode(key.length & 0xff, key.length >> 8) + key).join(''), 'latin1');
  return [{ start: copied(start), end: copied(end), packed }];
}

/** Where each key of the span that is being unpacked begins, and where the last one ends. */
const offsets = new Uint32Array(packedBytesMax / lengthBytes + 1);

/** The first `count` keys of a span that are in a range, in scan order. */
function unpack({ packed }: Span, start: BinaryKey, end: BinaryKey, reverse = false, count = Infinity): BinaryKey[] {
  let size = 0;
  for (let at = 0; at < packed.length; at += lengthBytes + packed[at]! + (packed[at + 1]! << 8)) offsets[size++] = at;
  offsets[size] = packed.length;
  const text = packed.toString('latin1');
  const keyAt = (nth: number): BinaryKey => text.slice(offsets[nth]! + lengthBytes, offsets[nth + 1]);
  const from = partitionPoint(0, size, (nth) => keyAt(nth) < start);
  const to = partitionPoint(from, size, (nth) => keyAt(nth) < end);
  const keys = new Array<BinaryKey>(Math.min(to - from, count));
  for (let nth = 0; nth < keys.length; nth++) keys[nth] = keyAt(reverse ? to - 1 - nth : from + nth);
  return keys;
}
