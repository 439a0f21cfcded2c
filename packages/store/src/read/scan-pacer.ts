import type { Defer } from '../completion.js';

/** The records that scans read from memory in one event-loop iteration: a few milliseconds. */
const recordsPerTurn = 2048;
/** What a page costs besides its records. */
const pageRecords = 16;

/** Makes scans from memory yield to the event loop, as scans of the disk do. Pages start in call order. */
export class ScanPacer {
  readonly #defer: Defer;
  readonly #waiting: { readonly start: () => void; readonly cost: number }[] = [];
  #used = 0;

  constructor(defer: Defer) {
    this.#defer = defer;
  }

  /** Resolves when a page of this many records may be read. */
  take(records: number): Promise<void> {
    return new Promise((start) => {
      this.#waiting.push({ start, cost: pageRecords + records });
      this.#admit();
    });
  }

  #admit(): void {
    while (this.#waiting.length > 0 && this.#used < recordsPerTurn) {
      const { start, cost } = this.#waiting.shift()!;
      if (this.#used === 0) this.#defer(this.#nextTurn);
      this.#used += cost;
      start();
    }
  }

  readonly #nextTurn = (): void => {
    this.#used = 0;
    this.#admit();
  };
}
