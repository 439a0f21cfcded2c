import { isUint8Array } from 'node:util/types';

/** About what a field's name and a small value take in a frame. */
const valueBytes = 12;

/** A deep copy of plain data, as packing and unpacking would make it. `structuredClone` is slower than those two. */
export class CopiedMessage {
  /** About its packed size, which the port's limits count. */
  length = 0;
  readonly message: unknown;

  constructor(message: unknown) {
    this.message = this.#copy(message);
  }

  #copy(data: unknown): unknown {
    this.length += valueBytes + (typeof data === 'string' ? data.length : 0);
    if (typeof data !== 'object' || data === null) return data;
    if (Array.isArray(data)) return data.map((item) => this.#copy(item));
    if (isUint8Array(data)) {
      this.length += data.length;
      return Buffer.from(data);
    }
    const copy: Record<string, unknown> = { ...data };
    for (const name in copy) copy[name] = this.#copy(copy[name]);
    return copy;
  }
}
