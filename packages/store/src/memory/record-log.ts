import { invariant } from '@coterie/errors';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';
import { modRevisionOffset, readRecordHead, recordHeadBytes, writeRecordHead } from './record-codec.js';
import { ownedValue, slabValueBytes, ValueSlabs } from './value-slabs.js';

/** Identifies an entry of a {@link RecordLog}: its segment and offset, in 31 bits. */
export type Address = number;
/** The address of no entry. */
export const none: Address = -1;

/** Segments double in size. With many small ones, their own objects would miss the CPU cache. */
const firstSegmentBytes = 4 * 1024;
const segmentBytes = 256 * 1024;
/** Entries start at multiples of 8 bytes, so an offset takes 15 bits. */
const offsetBits = 15;
const segmentsMax = 2 ** (31 - offsetBits);

/** The offsets of an entry's fields. The key follows them, and then the value unless it is large. */
const field = { keyLength: 0, valueLength: 4, flags: 8, link: 12, head: 16 } as const;
const keyOffset = field.head + recordHeadBytes;
/** What a large value's own buffer takes besides its bytes: two objects, a map entry and native memory. */
const largeOverheadBytes = 300;
/** The value length of a key that does not exist. */
const absent = -1;
/** The lowest flag is the log's own. */
const discarded = 1;
const emptyValue = new Uint8Array(0);

class Segment {
  readonly bytes: Buffer;
  readonly view: DataView;
  used = 0;
  /** Entries that are not discarded. */
  entries = 0;

  constructor(
    readonly number: number,
    readonly buffer: ArrayBuffer,
  ) {
    this.bytes = Buffer.from(buffer);
    this.view = new DataView(buffer);
  }
}

const offsetOf = (address: Address): number => (address & ((1 << offsetBits) - 1)) << 3;
const addressOf = ({ number }: Segment, offset: number): Address => (number << offsetBits) | (offset >> 3);

function entryBytes(keyLength: number, valueLength: number): number {
  return (keyOffset + keyLength + (valueLength > 0 && valueLength <= slabValueBytes ? valueLength : 0) + 7) & ~7;
}

const entryBytesAt = ({ view }: Segment, at: number): number =>
  entryBytes(view.getUint32(at + field.keyLength, true), view.getInt32(at + field.valueLength, true));

/**
 * Keys and their records, packed into buffers in the order in which they were appended.
 *
 * As objects, a record would be five scattered allocations. Each is a CPU cache miss for a lookup, and work for every
 * garbage collection. Here a record is one run of bytes, and readers get short-lived copies. Memory is reused where
 * possible, because V8 starts a full garbage collection whenever long-lived buffers have grown by some megabytes.
 */
export class RecordLog {
  /** The memory of the entries that are not discarded, including their large values. */
  liveBytes = 0;
  /** The memory of discarded entries, which `oldest` frees. */
  discardedBytes = 0;
  /** By number. Numbers are reused. */
  readonly #segments: (Segment | undefined)[] = [];
  readonly #freeNumbers: number[] = [];
  /** Oldest first. */
  readonly #queue: Segment[] = [];
  /** Where `oldest` continues in the first segment. */
  #start = 0;
  /** Large values are shared rather than copied. */
  readonly #large = new Map<Address, Uint8Array>();
  readonly #copies = new ValueSlabs();
  #nextSegmentBytes = firstSegmentBytes;
  /** The buffer of the last segment that was freed. */
  #spare: ArrayBuffer | undefined;

  /** @param record undefined: the key does not exist @param link any number of 32 bits, for the owner */
  append(key: BinaryKey, record: KeyRecord | undefined, link = none): Address {
    const valueLength = record === undefined ? absent : record.value.length;
    const size = entryBytes(key.length, valueLength);
    const segment = this.#segmentWith(size);
    const { bytes, view, used: at } = segment;
    const address = addressOf(segment, at);
    segment.used += size;
    segment.entries++;
    this.liveBytes += size;
    view.setUint32(at + field.keyLength, key.length, true);
    view.setInt32(at + field.valueLength, valueLength, true);
    view.setUint8(at + field.flags, 0);
    view.setInt32(at + field.link, link, true);
    for (let i = 0; i < key.length; i++) bytes[at + keyOffset + i] = key.charCodeAt(i);
    if (record === undefined) return address;
    writeRecordHead(view, at + field.head, record);
    if (valueLength > slabValueBytes) {
      // A value from the disk shares its buffer only with its head.
      const alone = record.value.buffer.byteLength === recordHeadBytes + valueLength;
      this.#large.set(address, alone ? record.value : ownedValue(record.value));
      this.liveBytes += valueLength + largeOverheadBytes;
    } else {
      bytes.set(record.value, at + keyOffset + key.length);
    }
    return address;
  }

  /** Replaces an entry's record with a small one of the same size. @returns false if the sizes differ */
  overwrite(address: Address, record: KeyRecord): boolean {
    const { bytes, view } = this.#segmentOf(address);
    const at = offsetOf(address);
    const old = view.getInt32(at + field.valueLength, true);
    const { length } = record.value;
    if (old === absent || old > slabValueBytes || length > slabValueBytes) return false;
    const keyLength = view.getUint32(at + field.keyLength, true);
    if (entryBytes(keyLength, length) !== entryBytes(keyLength, old)) return false;
    view.setInt32(at + field.valueLength, length, true);
    writeRecordHead(view, at + field.head, record);
    bytes.set(record.value, at + keyOffset + keyLength);
    return true;
  }

  /** Appends that a revision deleted a key. */
  appendTombstone(key: BinaryKey, revision: number, link: number): Address {
    const address = this.append(key, undefined, link);
    this.#segmentOf(address).view.setFloat64(offsetOf(address) + field.head + modRevisionOffset, revision, true);
    return address;
  }

  /** The entry must not be read afterwards. */
  discard(address: Address): void {
    const segment = this.#segmentOf(address);
    const at = offsetOf(address);
    const size = entryBytesAt(segment, at);
    const valueLength = this.valueLength(address);
    segment.view.setUint8(at + field.flags, discarded);
    segment.entries--;
    this.liveBytes -= size;
    this.discardedBytes += size;
    if (valueLength <= slabValueBytes) return;
    this.#large.delete(address);
    this.liveBytes -= valueLength + largeOverheadBytes;
  }

  hasKey(address: Address, key: BinaryKey): boolean {
    const { view } = this.#segmentOf(address);
    const at = offsetOf(address);
    if (view.getUint32(at + field.keyLength, true) !== key.length) return false;
    for (let i = 0; i < key.length; i++) if (view.getUint8(at + keyOffset + i) !== key.charCodeAt(i)) return false;
    return true;
  }

  key(address: Address): BinaryKey {
    const { view, bytes } = this.#segmentOf(address);
    const at = offsetOf(address);
    return bytes.toString('latin1', at + keyOffset, at + keyOffset + view.getUint32(at + field.keyLength, true));
  }

  /** Negative if the key does not exist. */
  valueLength(address: Address): number {
    return this.#segmentOf(address).view.getInt32(offsetOf(address) + field.valueLength, true);
  }

  /** A record that stays valid. @param valuesThrough a record of a later revision gets an empty value, not a copy */
  record(address: Address, valuesThrough = Infinity): KeyRecord | undefined {
    if (this.revision(address) > valuesThrough && this.valueLength(address) !== absent)
      return readRecordHead(this.#segmentOf(address).view, offsetOf(address) + field.head, emptyValue);
    const record = this.borrow(address);
    if (record !== undefined && record.value.length <= slabValueBytes)
      (record as { value: Uint8Array }).value = this.#copies.keep(record.value);
    return record;
  }

  /** A record whose value is valid until its entry is overwritten or discarded. */
  borrow(address: Address): KeyRecord | undefined {
    const { view, buffer } = this.#segmentOf(address);
    const at = offsetOf(address);
    const length = view.getInt32(at + field.valueLength, true);
    if (length === absent) return undefined;
    const valueAt = at + keyOffset + view.getUint32(at + field.keyLength, true);
    const value = length > slabValueBytes ? this.#large.get(address)! : new Uint8Array(buffer, valueAt, length);
    return readRecordHead(view, at + field.head, value);
  }

  /** The revision of a record or a tombstone. */
  revision(address: Address): number {
    return this.#segmentOf(address).view.getFloat64(offsetOf(address) + field.head + modRevisionOffset, true);
  }

  link(address: Address): number {
    return this.#segmentOf(address).view.getInt32(offsetOf(address) + field.link, true);
  }

  /** @param flag a power of two from 2 to 128, for the owner */
  hasFlag(address: Address, flag: number): boolean {
    return (this.#segmentOf(address).view.getUint8(offsetOf(address) + field.flags) & flag) !== 0;
  }

  setFlag(address: Address, flag: number): void {
    const { view } = this.#segmentOf(address);
    const at = offsetOf(address) + field.flags;
    view.setUint8(at, view.getUint8(at) | flag);
  }

  /** The entries that are not discarded, oldest first. Do not call `oldest` during the iteration. */
  *addresses(): Generator<Address, void> {
    for (const segment of this.#queue) {
      for (let at = 0; at < segment.used && segment.entries > 0; at += entryBytesAt(segment, at)) {
        if (!this.hasFlag(addressOf(segment, at), discarded)) yield addressOf(segment, at);
      }
    }
  }

  /**
   * Frees the discarded entries at the start of the log, up to the end of one segment.
   *
   * @returns the oldest entry that is not discarded; `none` if that segment has none
   */
  oldest(): Address {
    const segment = this.#queue[0];
    if (segment === undefined) return none;
    while (segment.entries > 0) {
      const address = addressOf(segment, this.#start);
      if (!this.hasFlag(address, discarded)) return address;
      const size = entryBytesAt(segment, this.#start);
      this.#start += size;
      this.discardedBytes -= size;
    }
    this.discardedBytes -= segment.used - this.#start;
    this.#start = 0;
    this.#queue.shift();
    this.#segments[segment.number] = undefined;
    this.#freeNumbers.push(segment.number);
    if (segment.bytes.length === segmentBytes) this.#spare = segment.buffer;
    return none;
  }

  #segmentOf(address: Address): Segment {
    return this.#segments[address >> offsetBits]!;
  }

  #segmentWith(size: number): Segment {
    const newest = this.#queue.length === 0 ? undefined : this.#queue[this.#queue.length - 1];
    if (newest !== undefined && newest.used + size <= newest.bytes.length) return newest;
    const number = this.#freeNumbers.pop() ?? this.#segments.length;
    invariant(number < segmentsMax, 'records in memory take less than 16 GiB');
    invariant(size <= segmentBytes, 'a key is shorter than a segment', { size });
    const segment = new Segment(number, this.#spare ?? new ArrayBuffer(Math.max(size, this.#nextSegmentBytes)));
    this.#spare = undefined;
    this.#nextSegmentBytes = Math.min(2 * this.#nextSegmentBytes, segmentBytes);
    this.#segments[number] = segment;
    this.#queue.push(segment);
    return segment;
  }
}
