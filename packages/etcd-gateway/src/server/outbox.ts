import type { Writable } from 'node:stream';

/**
 * Writes the responses of one stream in order, with backpressure. A sender waits for its own responses, so the queue
 * has at most one entry for each watch or renewal.
 */
export class Outbox {
  readonly #sink: Writable;
  readonly #encode: (response: object) => unknown;
  readonly #waiting = new Set<{ readonly responses: readonly object[]; readonly resolve: () => void }>();
  #full = false;
  #closed = false;

  constructor(sink: Writable, encode: (response: object) => unknown) {
    this.#sink = sink;
    this.#encode = encode;
    sink.on('drain', () => {
      this.#full = false;
      this.#flush();
    });
  }

  send(responses: readonly object[]): Promise<void> {
    return new Promise((resolve) => {
      this.#waiting.add({ responses, resolve });
      this.#flush();
    });
  }

  /** Discards waiting and future responses, and releases their senders. */
  close(): void {
    this.#closed = true;
    this.#flush();
  }

  #flush(): void {
    for (const entry of this.#waiting) {
      if (this.#full && !this.#closed) return;
      this.#waiting.delete(entry);
      if (!this.#closed) for (const response of entry.responses) this.#full = !this.#sink.write(this.#encode(response));
      entry.resolve();
    }
  }
}
