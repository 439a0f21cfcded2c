import type { VirtualTime } from '@coterie/raft/testing';

interface Operation {
  readonly run: () => void;
  dueMs: number;
  /** Identifies its current timer. Earlier timers of the same operation are ignored. */
  generation: number;
}

/**
 * A disk's latency. When the disk speeds up, so do its pending operations: one that began during a stall must not keep
 * the disk stalled after its repair.
 */
export class DiskLatency {
  readonly #time: VirtualTime;
  readonly #waiting = new Set<Operation>();
  #slowness = 1;

  constructor(time: VirtualTime) {
    this.#time = time;
  }

  /** How many times longer an operation takes than on a healthy disk. */
  get slowness(): number {
    return this.#slowness;
  }

  set slowness(slowness: number) {
    const rate = slowness / this.#slowness;
    this.#slowness = slowness;
    if (rate >= 1) return;
    const { now } = this.#time;
    for (const operation of this.#waiting) {
      operation.dueMs = now + (operation.dueMs - now) * rate;
      this.#wait(operation);
    }
  }

  /** Calls `run` after `ms`, or sooner if the disk speeds up. */
  schedule(ms: number, run: () => void): void {
    const operation = { run, dueMs: this.#time.now + ms, generation: 0 };
    this.#waiting.add(operation);
    this.#wait(operation);
  }

  #wait(operation: Operation): void {
    const generation = ++operation.generation;
    this.#time.schedule(operation.dueMs - this.#time.now, () => {
      if (operation.generation !== generation) return;
      this.#waiting.delete(operation);
      operation.run();
    });
  }
}
