import type { PatchWriter } from '@coterie/store';

/** Where an encoded lease is: its offset times `lengthLimit` plus its length, negative if it is not in the base. */
export type Place = number;

/** Above the longest packed lease, which has four keys of 4 KiB. */
const lengthLimit = 2 ** 16;
const nothing = new Uint8Array(0);

export const lengthAt = (place: Place): number => Math.abs(place) & (lengthLimit - 1);
export const inBase = (offset: number, length: number): Place => offset * lengthLimit + length;
const offsetAt = (place: Place): number => Math.floor(Math.abs(place) / lengthLimit);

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
    return (place > 0 ? this.base : this.#added).subarray(offsetAt(place), offsetAt(place) + lengthAt(place));
  }

  /** A view of each lease would cost more than copying its few bytes one by one. */
  copy(place: Place, to: Uint8Array, offset: number): void {
    const from = place > 0 ? this.base : this.#added;
    const start = offsetAt(place);
    for (let at = lengthAt(place) - 1; at >= 0; at--) to[offset + at] = from[start + at]!;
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
    if (place > 0) patch.keep(offsetAt(place), lengthAt(place));
    else patch.insert(this.at(place));
  }
}
