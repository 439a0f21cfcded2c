import { isSharedArrayBuffer } from 'node:util/types';

/** A message that waits to be sent. */
export interface Unsent {
  readonly channel: number;
  readonly message: unknown;
  /** The approximate size of its strings and bytes. */
  readonly bytes: number;
}

/** The approximate size of an object without its strings and bytes. */
const objectBytes = 32;

/** A FIFO queue of messages that are ready for structured clone. */
export class Outgoing {
  #incoming: Unsent[] = [];
  /** The oldest messages, in reverse. */
  #next: Unsent[] = [];
  /** The running total of `#trimmed`. */
  #bytes = 0;

  get isEmpty(): boolean {
    return this.#next.length === 0 && this.#incoming.length === 0;
  }

  /** @returns the message's approximate size in bytes */
  add(channel: number, given: unknown): number {
    this.#bytes = 0;
    const message = this.#trimmed(given);
    this.#incoming.push({ channel, message, bytes: this.#bytes });
    return this.#bytes;
  }

  take(): Unsent | undefined {
    if (this.#next.length === 0) [this.#next, this.#incoming] = [this.#incoming.reverse(), this.#next];
    return this.#next.pop();
  }

  clear(): void {
    this.#incoming = [];
    this.#next = [];
  }

  /**
   * Structured clone copies the whole buffer behind a view, once per batch. That is the cheapest way for the views of
   * Node's buffer pool. A small view of a larger buffer is replaced by a copy. The original data is not modified.
   */
  #trimmed(data: unknown): unknown {
    if (typeof data === 'string') this.#bytes += data.length;
    if (typeof data !== 'object' || data === null) return data;
    if (ArrayBuffer.isView(data)) {
      const { buffer, byteOffset, byteLength } = data;
      this.#bytes += byteLength;
      const wasteful = buffer.byteLength > Math.max(Buffer.poolSize, 2 * byteLength);
      return wasteful || isSharedArrayBuffer(buffer) ? new Uint8Array(buffer, byteOffset, byteLength).slice() : data;
    }
    this.#bytes += objectBytes;
    if (Array.isArray(data)) return this.#trimmedList(data);
    const fields = data as Readonly<Record<string, unknown>>;
    let copy: Record<string, unknown> | undefined;
    for (const name in fields) {
      const value = fields[name];
      const trimmed = this.#trimmed(value);
      if (!Object.is(trimmed, value)) (copy ??= { ...fields })[name] = trimmed;
    }
    return copy ?? data;
  }

  #trimmedList(items: readonly unknown[]): readonly unknown[] {
    let copy: unknown[] | undefined;
    for (let at = 0; at < items.length; at++) {
      const trimmed = this.#trimmed(items[at]);
      if (!Object.is(trimmed, items[at])) (copy ??= [...items])[at] = trimmed;
    }
    return copy ?? items;
  }
}
