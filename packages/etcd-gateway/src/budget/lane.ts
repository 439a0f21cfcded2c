/** Limits the bytes that engine calls in progress may return. Further calls wait in order. One call always runs. */
export class Lane {
  readonly #bytesMax: number;
  readonly #waiting = new Set<{ readonly bytes: number; readonly start: () => void }>();
  #bytes = 0;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** @param onWait called if the call must wait, with a function that rejects it unless it has started */
  async run<T>(bytes: number, work: () => Promise<T>, onWait?: (leave: (error: Error) => void) => void): Promise<T> {
    if (this.#waiting.size > 0 || !this.#enter(bytes)) {
      await new Promise<void>((start, reject) => {
        const waiter = { bytes, start };
        this.#waiting.add(waiter);
        onWait?.((error) => {
          if (this.#waiting.delete(waiter)) reject(error);
          this.#advance();
        });
      });
    }
    try {
      return await work();
    } finally {
      this.#bytes -= bytes;
      this.#advance();
    }
  }

  #advance(): void {
    for (const waiter of this.#waiting) {
      if (!this.#enter(waiter.bytes)) return;
      this.#waiting.delete(waiter);
      waiter.start();
    }
  }

  #enter(bytes: number): boolean {
    if (this.#bytes > 0 && this.#bytes + bytes > this.#bytesMax) return false;
    this.#bytes += bytes;
    return true;
  }
}
