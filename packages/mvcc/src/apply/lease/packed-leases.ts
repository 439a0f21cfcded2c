import { invariant } from '@coterie/errors';
import type { PatchWriter } from '@coterie/store';

/** Where an encoded lease is: its offset times `lengthLimit` plus its length, negative if it is not in the base. */
export type Place = number;

/** Above the longest packed lease, which has four keys of 4 KiB. */
const lengthLimit = 2 ** 16;
/** A view of a shorter lease costs more than copying its bytes one by one. A lease contains its key. */
const viewBytesMin = 96;
const nothing = new Uint8Array(0);

export const lengthAt = (place: Place): number => Math.abs(place) & (lengthLimit - 1);
const offsetAt = (place: Place): number => Math.floor(Math.abs(place) / lengthLimit);

export function inBase(offset: number, length: number): Place {
  invariant(offset >= 0 && length > 0 && length < lengthLimit, 'a place can hold the offset and length of a lease');
  return offset * lengthLimit + length;
}

/** The encoded leases of one page: a base that never changes and is shared with checkpoints, and later additions. */
export class PackedLeases {
  /** Set once, to a buffer that {@link canShare} accepts. */
  base: Uint8Array = nothing;
  #added = nothing;
  #addedBytes = 0;

  /** The memory that it takes. A checkpoint's patch has a copy of the additions. */
  get bytes(): number {
    return this.base.length + this.#added.length + this.#addedBytes;
  }

  at(place: Place): Uint8Array {
    return this.#bufferOf(place).subarray(offsetAt(place), offsetAt(place) + lengthAt(place));
  }

  copy(place: Place, to: Uint8Array, offset: number): void {
    const from = this.#bufferOf(place);
    const start = offsetAt(place);
    const length = lengthAt(place);
    if (length >= viewBytesMin) to.set(from.subarray(start, start + length), offset);
    else for (let at = length - 1; at >= 0; at--) to[offset + at] = from[start + at]!;
  }

  canShare(base: Uint8Array): boolean {
    return this.base.length === 0 || this.base === base;
  }

  add(bytes: Uint8Array): Place {
    const offset = this.#addedBytes;
    this.#addedBytes += bytes.length;
    if (this.#addedBytes > this.#added.length) {
      const grown = new Uint8Array(offset + this.#addedBytes);
      grown.set(this.#added);
      this.#added = grown;
    }
    this.#added.set(bytes, offset);
    return -inBase(offset, bytes.length);
  }

  writeTo(patch: PatchWriter, place: Place): void {
    if (this.#bufferOf(place) === this.base) patch.keep(offsetAt(place), lengthAt(place));
    else patch.insert(this.at(place));
  }

  /** Typed arrays do not report a read past their end, so a wrong place would reach the next checkpoint unnoticed. */
  #bufferOf(place: Place): Uint8Array {
    const usedBytes = place > 0 ? this.base.length : this.#addedBytes;
    invariant(offsetAt(place) + lengthAt(place) <= usedBytes, 'a packed lease is within its buffer');
    return place > 0 ? this.base : this.#added;
  }
}
