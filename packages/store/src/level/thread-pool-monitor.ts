/** A read that the pool was given. */
export interface PoolRead {
  /** A thread has taken it. */
  begun: boolean;
  /** It has been waited for long enough. */
  late: boolean;
}

/**
 * Tells a pool that is occupied from a disk that stands still: reads on this thread help against the first, and would
 * hold the whole application, heartbeats included, with the second.
 *
 * The pool takes its jobs in order. So when one without a disk is done, all reads that were given before it have begun,
 * and those that are late are so because of the disk.
 */
export class ThreadPoolMonitor {
  readonly #submit: (done: () => void) => void;
  readonly #reads = new Set<PoolRead>();
  #probing = false;

  /** @param probe has the pool do next to nothing; `done` later, never from inside */
  constructor(probe: (done: () => void) => void) {
    this.#submit = probe;
  }

  /** Called right after the pool was given a read. */
  track(): PoolRead {
    const read = { begun: false, late: false };
    this.#reads.add(read);
    // Most reads are alone, and done before a job more would tell anything.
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
