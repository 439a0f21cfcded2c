import type { Clock } from '../ports/clock.js';
import type { SnapshotSink } from '../ports/snapshot-store.js';

interface Receiving {
  readonly sink: SnapshotSink;
  /** The time of its last progress. Undefined while the sink is busy, because a slow disk must not time it out. */
  idleSinceMs: number | undefined;
  over: boolean;
}

/** Admits one incoming snapshot at a time, and aborts it when it goes idle. */
export class SnapshotReception {
  readonly #clock: Clock;
  readonly #idleMs: number;
  /** `opening` until the store has returned a sink. */
  #receiving: Receiving | 'opening' | undefined;

  /**
   * @param idleMs a transfer that is idle for this long is aborted to make way for another, because not every transport
   *   detects a dead sender
   */
  constructor(clock: Clock, idleMs: number) {
    this.#clock = clock;
    this.#idleMs = idleMs;
  }

  /** Whether a snapshot is being received. */
  get busy(): boolean {
    return this.#receiving !== undefined;
  }

  /**
   * @param open opens the snapshot's destination
   * @param commit called once the whole snapshot has arrived
   * @throws Error if another one is being received
   */
  async receive(
    open: () => Promise<SnapshotSink>,
    commit: (sink: SnapshotSink) => Promise<void>,
  ): Promise<SnapshotSink> {
    if (this.#receiving !== undefined) throw new Error('another snapshot is being received');
    this.#receiving = 'opening';
    let sink: SnapshotSink;
    try {
      sink = await open();
    } catch (error) {
      this.#receiving = undefined;
      throw error;
    }
    const receiving: Receiving = { sink, idleSinceMs: this.#clock.now(), over: false };
    this.#receiving = receiving;
    return {
      get offset() {
        return sink.offset;
      },
      write: (chunk) => this.#work(receiving, () => sink.write(chunk)),
      commit: async () => {
        try {
          await this.#work(receiving, () => commit(sink));
        } finally {
          this.#ended(receiving);
        }
      },
      abort: () => this.#abort(receiving),
    };
  }

  /** Aborts a transfer that has been idle for too long. Call it periodically. */
  sweep(): void {
    const receiving = this.#receiving;
    if (receiving === undefined || receiving === 'opening' || receiving.idleSinceMs === undefined) return;
    if (this.#clock.now() - receiving.idleSinceMs > this.#idleMs) this.#abort(receiving).catch(() => undefined);
  }

  async #work(receiving: Receiving, step: () => Promise<void>): Promise<void> {
    if (receiving.over) throw new Error('this transfer was given up');
    receiving.idleSinceMs = undefined;
    try {
      await step();
    } finally {
      receiving.idleSinceMs = this.#clock.now();
    }
  }

  async #abort(receiving: Receiving): Promise<void> {
    if (receiving.over) return;
    receiving.over = true;
    try {
      await receiving.sink.abort();
    } finally {
      this.#ended(receiving);
    }
  }

  #ended(receiving: Receiving): void {
    receiving.over = true;
    if (this.#receiving === receiving) this.#receiving = undefined;
  }
}
