/**
 * Pauses apply while a checkpoint is writing and the memtables are over a limit. This happens when a member catches up
 * faster than its disk writes.
 *
 * It is released while the checkpoint waits for the log, because the log's progress may be reported only after an
 * entry.
 */
export class ApplyThrottle {
  readonly #bytesMax: () => number;
  readonly #held: (() => void)[] = [];
  #writing = false;

  constructor(bytesMax: () => number) {
    this.#bytesMax = bytesMax;
  }

  /** A checkpoint has started writing. */
  engage(): void {
    this.#writing = true;
  }

  /** The checkpoint has ended, or is waiting for something other than its disk. */
  release(): void {
    this.#writing = false;
    for (const ready of this.#held.splice(0)) ready();
  }

  /** @returns whether an entry may be applied now; otherwise `ready` is called once, later */
  admits(bytes: number, ready: () => void): boolean {
    if (!this.#writing || bytes < this.#bytesMax()) return true;
    this.#held.push(ready);
    return false;
  }
}
