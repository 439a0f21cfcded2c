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
  #deferred = false;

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

  /**
   * Makes further pages wait for the next iteration. Call it when a scan has ended, because its caller's work on the
   * result is not counted, and may be followed by the next scan.
   */
  endTurn(): void {
    this.#used = recordsPerTurn;
    this.#deferNextTurn();
  }

  #deferNextTurn(): void {
    if (!this.#deferred) this.#defer(this.#nextTurn);
    this.#deferred = true;
  }

  #admit(): void {
    if (this.#waiting.length > 0) this.#deferNextTurn();
    while (this.#waiting.length > 0 && this.#used < recordsPerTurn) {
      const { start, cost } = this.#waiting.shift()!;
      this.#used += cost;
      start();
    }
  }

  readonly #nextTurn = (): void => {
    this.#deferred = false;
    this.#used = 0;
    this.#admit();
  };
}
