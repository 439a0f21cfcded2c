import { CoterieError } from '@coterie/errors';
import { replicatedLimits } from '../limits.js';
import { channelLimits } from './limits.js';
import { ChannelRecord, recordHeadBytes, recordKinds } from './records.js';

/** Decodes the stream of a `RecordQueue`, however it was cut into pieces. */
export class RecordReader {
  /** The unfinished record. Until its head is complete, this has only the size of a head. */
  #partial: Buffer | undefined;
  #filled = 0;

  /** The memory of the unfinished record. */
  get partialBytes(): number {
    return this.#partial?.length ?? 0;
  }

  /**
   * Returns the records that end in this piece. Their values may be views of it.
   *
   * @throws CoterieError ERR_PROTOCOL; the stream cannot continue then
   */
  read(given: Uint8Array): ChannelRecord[] {
    const piece = Buffer.from(given.buffer, given.byteOffset, given.length);
    const records: ChannelRecord[] = [];
    for (let at = 0; at < piece.length;) {
      if (this.#partial === undefined) {
        const size = piece.length - at < recordHeadBytes ? recordHeadBytes : sizeAt(piece, at);
        if (at + size <= piece.length) {
          records.push(recordAt(piece, at, size));
          at += size;
          continue;
        }
        this.#partial = Buffer.allocUnsafe(size);
        this.#filled = 0;
      }
      at += this.#fill(this.#partial, piece.subarray(at), records);
    }
    return records;
  }

  /** @returns how many bytes of `rest` it has used */
  #fill(partial: Buffer, rest: Buffer, records: ChannelRecord[]): number {
    const used = rest.copy(partial, this.#filled);
    this.#filled += used;
    if (this.#filled < partial.length) return used;
    const size = sizeAt(partial, 0);
    if (size === partial.length) {
      records.push(recordAt(partial, 0, size));
      this.#partial = undefined;
    } else {
      this.#partial = Buffer.allocUnsafe(size);
      partial.copy(this.#partial);
    }
    return used;
  }
}

function sizeAt(bytes: Buffer, at: number): number {
  const nameBytes = bytes.readUInt16LE(at + 1);
  const valueBytes = bytes.readUInt32LE(at + 3);
  if (nameBytes > replicatedLimits.keyBytes) throw malformedStream(`a name has ${nameBytes} bytes`);
  if (valueBytes > channelLimits.messageBytes) throw malformedStream(`a value has ${valueBytes} bytes`);
  return recordHeadBytes + nameBytes + valueBytes;
}

function recordAt(bytes: Buffer, at: number, size: number): ChannelRecord {
  const kind = bytes[at]!;
  const number = bytes.readDoubleLE(at + 7);
  const nameAt = at + recordHeadBytes;
  const valueAt = nameAt + bytes.readUInt16LE(at + 1);
  if (!Number.isSafeInteger(number) || number < 0) throw malformedStream(`a record has the number ${number}`);
  if (valueAt === nameAt && (kind === recordKinds.message || kind === recordKinds.name))
    throw malformedStream('a name is empty');
  const value = new Uint8Array(bytes.buffer, bytes.byteOffset + valueAt, at + size - valueAt);
  return new ChannelRecord(kind, number, bytes.toString('latin1', nameAt, valueAt), value);
}

export function malformedStream(why: string): CoterieError<'ERR_PROTOCOL'> {
  return new CoterieError('ERR_PROTOCOL', { message: `the stream of channel records is malformed: ${why}` });
}
