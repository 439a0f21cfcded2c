const slabBytes = 16 * 1024;
/** Larger values get a buffer of their own, because in a slab each would take the space of many small ones. */
export const slabValueBytes = 2 * 1024;

const nothing = new Uint8Array(0);

/**
 * Copies values out of the buffers they came in, so that a small value does not keep a large frame in memory.
 *
 * Small values share slabs: for 256 bytes, a separate buffer takes about 300 bytes more and twice the time (ADR 0001).
 * Storing an offset into the slab instead of an array view costs a tenth more CPU time.
 */
export class ValueSlabs {
  #slab = nothing.buffer;
  #used = slabBytes;

  /** @returns `value` itself where it is large and fills its buffer */
  keep(value: Uint8Array): Uint8Array {
    const { length } = value;
    if (length === 0) return nothing;
    if (length > slabValueBytes) return ownedValue(value);
    if (this.#used + length > slabBytes) {
      this.#slab = new ArrayBuffer(slabBytes);
      this.#used = 0;
    }
    const copy = new Uint8Array(this.#slab, this.#used, length);
    copy.set(value);
    this.#used += length;
    return copy;
  }
}

/** The value itself if it fills its buffer, otherwise a copy that does. A Buffer's own `slice` would not copy. */
export function ownedValue(value: Uint8Array): Uint8Array {
  return value.length === value.buffer.byteLength ? value : Uint8Array.prototype.slice.call(value);
}
