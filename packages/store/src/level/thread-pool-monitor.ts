/** A read that was submitted to the pool. */
export interface PoolRead {
  /** A thread has started it. */
  begun: boolean;
  /** It has exceeded its expected duration. */
  late: boolean;
}

/**
 * Distinguishes a busy thread pool from a stalled disk. Reading on the main thread helps with a busy pool. With a
 * stalled disk it would block the whole application, including heartbeats.
 *
 * The pool starts jobs in order. So once a probe without I/O completes, all earlier reads have started, and a late one
 * must be waiting for the disk.
 */
export class ThreadPoolMonitor {
  readonly #submit: (done: () => void) => void;
  readonly #reads = new Set<PoolRead>();
  #probing = false;

  /** @param probe submits a trivial job to the pool; never calls `done` synchronously */
  constructor(probe: (done: () => void) => void) {
    this.#submit = probe;
  }

  /** Called right after a read was submitted. */
  track(): PoolRead {
    const read = { begun: false, late: false };
    this.#reads.add(read);
    // Most reads run alone, and complete before a probe would.
    if (this.#reads.size > 1) this.probe();
    return read;
  }

  answered(read: PoolRead): void {
    this.#reads.delete(read);
  }

  get diskStalled(): boolean {
    for (const { begun, late } of this.#reads) if (begun && late) return true;
    return false;
  }

  /** Finds out which reads have begun. */
  probe(): void {
    const before = [...this.#reads].filter(({ begun }) => !begun);
    if (this.#probing || before.length === 0) return;
    this.#probing = true;
    this.#submit(() => {
      this.#probing = false;
      for (const read of before) read.begun = true;
      this.probe();
    });
  }
}
