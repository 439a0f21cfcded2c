/**
 * Holds entries back while a checkpoint is written and memory has taken several times of what begins one, as on a
 * member that catches up faster than its disk writes.
 *
 * Not while the checkpoint itself waits for the log: who tells that the log has come as far may do so after an entry.
 */
export class ApplyThrottle {
  readonly #bytesMax: number;
  readonly #held: (() => void)[] = [];
  #writing = false;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** A checkpoint writes from here on. */
  engage(): void {
    this.#writing = true;
  }

  /** It has ended, or waits for something else than its disk. */
  release(): void {
    this.#writing = false;
    for (const ready of this.#held.splice(0)) ready();
  }

  /** @returns whether an entry may be applied now; otherwise `ready` is called once, later */
  admits(bytes: number, ready: () => void): boolean {
    if (!this.#writing || bytes < this.#bytesMax) return true;
    this.#held.push(ready);
    return false;
  }
}
