import type { Defer } from '../completion.js';

/** The records that scans read from memory in one event-loop iteration: a few milliseconds. */
const recordsPerTurn = 2048;
/** What a page costs besides its records. */
const pageRecords = 16;

/** Makes scans from memory yield to the event loop, as scans of the disk do. Pages start in call order. */
export class ScanPacer {
  readonly #defer: Defer;
  readonly #waiting = new Map<() => void, number>();
  #used = 0;

  constructor(defer: Defer) {
    this.#defer = defer;
  }

  /** Resolves when a page of this many records may be read. */
  take(records: number): Promise<void> {
    return new Promise((start) => {
      this.#waiting.set(start, pageRecords + records);
      this.#admit();
    });
  }

  #admit(): void {
    for (const [start, cost] of this.#waiting) {
      if (this.#used >= recordsPerTurn) return;
      if (this.#used === 0) this.#defer(this.#nextTurn);
      this.#used += cost;
      this.#waiting.delete(start);
      start();
    }
  }

  readonly #nextTurn = (): void => {
    this.#used = 0;
    this.#admit();
  };
}
