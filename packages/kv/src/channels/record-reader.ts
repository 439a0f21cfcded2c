import { CoterieError } from '@coterie/errors';
import type { BinaryKey } from '../command/binary-key.js';
import { replicatedLimits } from '../limits.js';
import { channelLimits } from './limits.js';
import { ChannelRecord, recordHeadBytes, recordKinds } from './records.js';

/** Bytes with the properties that each value's view needs. Reading them from a typed array is a native call. */
class Bytes {
  readonly buffer: ArrayBufferLike;
  readonly byteOffset: number;
  readonly bytes: Buffer;

  constructor({ buffer, byteOffset, length }: Uint8Array) {
    this.buffer = buffer;
    this.byteOffset = byteOffset;
    this.bytes = Buffer.from(buffer, byteOffset, length);
  }
}

/** Decodes the stream of a `RecordQueue`, however it was cut into pieces. */
export class RecordReader {
  /** The unfinished record. Until its head is complete, this has only the size of a head. */
  #partial: Buffer | undefined;
  #filled = 0;
  /** Messages come in runs on one channel. Reusing its name saves a native call, and the hash of each lookup. */
  #lastName: BinaryKey = '';

  /** The memory of the unfinished record. */
  get partialBytes(): number {
    return this.#partial?.length ?? 0;
  }

  /**
   * Returns the records that end in this piece. Their values may be views of its parts.
   *
   * @throws CoterieError ERR_PROTOCOL; the stream cannot continue then
   */
  read(...parts: readonly Uint8Array[]): ChannelRecord[] {
    const records: ChannelRecord[] = [];
    for (const part of parts) this.#readPart(new Bytes(part), records);
    return records;
  }

  #readPart(part: Bytes, records: ChannelRecord[]): void {
    const { bytes } = part;
    for (let at = 0; at < bytes.length;) {
      if (this.#partial === undefined) {
        const size = bytes.length - at < recordHeadBytes ? recordHeadBytes : sizeAt(bytes, at);
        if (at + size <= bytes.length) {
          records.push(this.#recordAt(part, at, size));
          at += size;
          continue;
        }
        this.#partial = Buffer.allocUnsafe(size);
        this.#filled = 0;
      }
      at += this.#fill(this.#partial, bytes.subarray(at), records);
    }
  }

  /** @returns how many bytes of `rest` it has used */
  #fill(partial: Buffer, rest: Buffer, records: ChannelRecord[]): number {
    const used = rest.copy(partial, this.#filled);
    this.#filled += used;
    if (this.#filled < partial.length) return used;
    const size = sizeAt(partial, 0);
    if (size === partial.length) {
      records.push(this.#recordAt(new Bytes(partial), 0, size));
      this.#partial = undefined;
    } else {
      this.#partial = Buffer.allocUnsafe(size);
      partial.copy(this.#partial);
    }
    return used;
  }

  #recordAt({ bytes, buffer, byteOffset }: Bytes, at: number, size: number): ChannelRecord {
    const kind = bytes[at]!;
    const number = bytes.readDoubleLE(at + 7);
    const nameAt = at + recordHeadBytes;
    const valueAt = nameAt + bytes.readUInt16LE(at + 1);
    if (!Number.isSafeInteger(number) || number < 0) throw malformedStream(`a record has the number ${number}`);
    if (valueAt === nameAt && (kind === recordKinds.message || kind === recordKinds.name))
      throw malformedStream('a name is empty');
    if (!hasName(bytes, nameAt, valueAt, this.#lastName)) this.#lastName = bytes.toString('latin1', nameAt, valueAt);
    const value = new Uint8Array(buffer, byteOffset + valueAt, at + size - valueAt);
    return new ChannelRecord(kind, number, this.#lastName, value);
  }
}

function hasName(bytes: Buffer, from: number, to: number, name: BinaryKey): boolean {
  if (to - from !== name.length) return false;
  // From the end, because names that differ tend to share a prefix.
  for (let at = name.length - 1; at >= 0; at--) if (bytes[from + at] !== name.charCodeAt(at)) return false;
  return true;
}

function sizeAt(bytes: Buffer, at: number): number {
  const nameBytes = bytes.readUInt16LE(at + 1);
  const valueBytes = bytes.readUInt32LE(at + 3);
  if (nameBytes > replicatedLimits.keyBytes) throw malformedStream(`a name has ${nameBytes} bytes`);
  if (valueBytes > channelLimits.messageBytes) throw malformedStream(`a value has ${valueBytes} bytes`);
  return recordHeadBytes + nameBytes + valueBytes;
}

export function malformedStream(why: string): CoterieError<'ERR_PROTOCOL'> {
  return new CoterieError('ERR_PROTOCOL', { message: `the stream of channel records is malformed: ${why}` });
}
