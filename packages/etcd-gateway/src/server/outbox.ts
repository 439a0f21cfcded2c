import type { Writable } from 'node:stream';
import type { Allowance } from '../budget/budget.js';
import type { Deferred } from '../call.js';
import { lengthOf } from '../wire/codec.js';

/** Parts up to this total are joined for one write. */
const joinedBytesMax = 64 << 10;
/** A stream sends a response up to this size without waiting for the budget, so it always makes progress. */
const smallBytes = 4 << 10;

const isDeferred = (response: object): response is Deferred => 'build' in response;

export function joined(parts: readonly Uint8Array[]): readonly Uint8Array[] {
  return parts.length > 1 && lengthOf(parts) <= joinedBytesMax ? [Buffer.concat(parts)] : parts;
}

/**
 * Writes the responses of one call in order, with backpressure. A sender waits for its own responses, so the queue has
 * at most one entry for each watch or renewal.
 */
export class Outbox {
  /** Whether only a part of a long response is written. */
  unfinished = false;
  readonly #sink: Writable;
  readonly #memory: Allowance;
  readonly #encode: (response: object) => Iterable<Uint8Array>;
  readonly #fail: (error: unknown) => void;
  #last: Promise<void> = Promise.resolve();
  #resume: (() => void) | undefined;
  #full = false;
  #closed = false;

  constructor(
    sink: Writable,
    memory: Allowance,
    encode: (response: object) => Iterable<Uint8Array>,
    fail: (error: unknown) => void,
  ) {
    this.#sink = sink;
    this.#memory = memory;
    this.#encode = encode;
    this.#fail = fail;
    sink.on('drain', () => {
      this.#full = false;
      this.#resume?.();
    });
  }

  /** Never rejects: a failure ends the call. */
  send(responses: readonly object[]): Promise<void> {
    return (this.#last = this.#last.then(() => this.#send(responses)).catch(this.#fail));
  }

  /** Writes a response that the budget already counts, one part at a time: TLS copies what it is given. */
  async write(parts: readonly Uint8Array[]): Promise<void> {
    for (const part of parts) if (await this.#ready()) this.#full = !this.#sink.write(part);
  }

  /** Discards waiting and future responses, and releases their senders. */
  close(): void {
    this.#closed = true;
    this.#resume?.();
  }

  async #send(responses: readonly object[]): Promise<void> {
    if (!(await this.#ready())) return;
    for (const each of responses) {
      const { bytes, build } = isDeferred(each) ? each : { bytes: 0, build: () => [each] };
      const reserved = bytes > smallBytes ? bytes : 0;
      if (reserved > 0) await this.#memory.waitToSend(reserved);
      for (const response of build()) {
        await this.#memory.turn();
        if (!(await this.#ready())) return;
        await this.#writeResponse(response);
      }
      this.#memory.addSending(-reserved);
    }
  }

  async #writeResponse(response: object): Promise<void> {
    this.unfinished = 'runs' in response;
    for (const part of this.#encode(response)) {
      const { length } = part;
      this.#memory.addSending(length);
      if (length > 0) this.#full = !this.#sink.write(part, () => this.#memory.addSending(-length));
      if (!this.unfinished) continue;
      await this.#memory.turn();
      if (!(await this.#ready())) return;
    }
    this.unfinished = false;
  }

  /** Resolves to false if the call has ended. */
  async #ready(): Promise<boolean> {
    if (this.#full && !this.#closed) await new Promise<void>((resolve) => (this.#resume = resolve));
    return !this.#closed;
  }
}
