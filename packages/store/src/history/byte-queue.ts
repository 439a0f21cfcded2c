/** Runs tasks in call order, and starts one only while the running ones take less than a number of bytes. */
export class ByteQueue {
  readonly #waiting = new Set<() => void>();
  #free: number;

  constructor(bytesMax: number) {
    this.#free = bytesMax;
  }

  async run<T>(bytes: number, task: () => Promise<T>): Promise<T> {
    if (this.#free > 0) this.#free -= bytes;
    else {
      await new Promise<void>((resolve) => {
        this.#waiting.add(() => {
          this.#free -= bytes;
          resolve();
        });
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
