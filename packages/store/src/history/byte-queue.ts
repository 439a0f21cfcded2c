/** Waits until `start` is called. To give up before that, it calls the function that `join` returns, and rejects. */
type Wait = (join: (start: () => void) => () => void) => Promise<void>;

/** Runs tasks in call order, and starts one only while the running ones take less than a number of bytes. */
export class ByteQueue {
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(bytesMax: number) {
    this.#free = bytesMax;
  }

  async run<T>(bytes: number, task: () => Promise<T>, wait: Wait = (join) => new Promise(join)): Promise<T> {
    if (this.#free > 0) this.#free -= bytes;
    else {
      await wait((start) => {
        const waiter = (): void => {
          this.#free -= bytes;
          start();
        };
        this.#waiting.add(waiter);
        return () => void this.#waiting.delete(waiter);
      });
    }
    try {
      return await task();
    } finally {
      this.#free += bytes;
      for (const start of this.#waiting) {
        if (this.#free <= 0) break;
        this.#waiting.delete(start);
        start();
      }
    }
  }
}
