import { invariant } from '@coterie/errors';
import { recordBytes, recordHeadBytes, type ChannelRecord } from './records.js';

/** Smaller values are copied behind their head. A slab holds one with the longest name. */
const inlineBytes = 4 * 1024;
const slabBytes = 64 * 1024;

interface Chunk {
  readonly bytes: Uint8Array;
  /** Whether it starts with a record's head, and not inside a record. */
  readonly startsRecord: boolean;
}

/** Whether all queues share this value, instead of having a copy each. */
export function isQueuedByReference(value: Uint8Array): boolean {
  return value.length >= inlineBytes && 2 * value.length >= value.buffer.byteLength;
}

/**
 * Encodes records into a stream of bytes, which is taken in pieces of any size.
 *
 * A received value is a view of a whole frame. The queue copies it unless it is most of that frame, so that its memory
 * stays within a small multiple of `bytes`.
 */
export class RecordQueue {
  /** The bytes that have not been taken yet. */
  bytes = 0;
  /** The bytes that have been taken. */
  takenBytes = 0;
  #chunks: Chunk[] = [];
  #slab: Buffer | undefined;
  /** The part of the slab that is written, but is no chunk yet. */
  #from = 0;
  #to = 0;

  push(record: ChannelRecord): void {
    const { name, value } = record;
    const isInline = value.length < inlineBytes;
    const slab = this.#slabFor(recordHeadBytes + name.length + (isInline ? value.length : 0));
    let at = this.#to;
    slab[at] = record.kind;
    slab.writeUInt16LE(name.length, at + 1);
    slab.writeUInt32LE(value.length, at + 3);
    at = slab.writeDoubleLE(record.number, at + 7);
    for (let i = 0; i < name.length; i++) slab[at++] = name.charCodeAt(i);
    this.bytes += recordBytes(record);
    if (isInline) {
      slab.set(value, at);
      this.#to = at + value.length;
      return;
    }
    this.#to = at;
    this.#seal();
    this.#chunks.push({ bytes: isQueuedByReference(value) ? value : Buffer.from(value), startsRecord: false });
  }

  /** Like `takeParts`, but in one piece. */
  take(bytesMax: number): Uint8Array {
    const parts = this.takeParts(bytesMax);
    return parts.length === 1 ? parts[0]! : Buffer.concat(parts);
  }

  /** Removes up to `bytesMax` bytes, as views that the queue never writes to again. */
  takeParts(bytesMax: number): Uint8Array[] {
    this.#seal();
    const length = Math.min(bytesMax, this.bytes);
    invariant(Number.isInteger(length), 'a piece has whole bytes');
    const chunks = this.#chunks;
    const views: Uint8Array[] = [];
    let whole = 0;
    for (let left = length; left > 0; left -= views.at(-1)!.length) {
      const { bytes } = chunks[whole]!;
      views.push(bytes.length <= left ? bytes : bytes.subarray(0, left));
      if (bytes.length <= left) whole++;
      else chunks[whole] = { bytes: bytes.subarray(left), startsRecord: false };
    }
    chunks.splice(0, whole);
    this.bytes -= length;
    this.takenBytes += length;
    invariant((this.bytes === 0) === (chunks.length === 0), 'a queue counts the bytes of its chunks');
    return views;
  }

  /** Drops the queued records. What shares a chunk with a partly taken record stays, so the stream remains valid. */
  discard(): void {
    this.#seal();
    const kept = this.#chunks.findIndex(({ startsRecord }) => startsRecord);
    if (kept >= 0) this.#chunks = this.#chunks.slice(0, kept);
    this.bytes = this.#chunks.reduce((sum, { bytes }) => sum + bytes.length, 0);
  }

  #slabFor(bytes: number): Buffer {
    if (this.#slab !== undefined && this.#to + bytes <= slabBytes) return this.#slab;
    this.#seal();
    this.#from = this.#to = 0;
    return (this.#slab = Buffer.allocUnsafeSlow(slabBytes));
  }

  #seal(): void {
    if (this.#to === this.#from) return;
    this.#chunks.push({ bytes: this.#slab!.subarray(this.#from, this.#to), startsRecord: true });
    this.#from = this.#to;
  }
}
