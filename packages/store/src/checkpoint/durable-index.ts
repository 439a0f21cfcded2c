/** The index up to which this member's log is durable. A checkpoint waits for it. */
export class DurableIndex {
  #index = 0;
  #waiting: { readonly index: number; readonly resolve: () => void } | undefined;

  /** Whether a checkpoint is waiting. */
  get awaited(): boolean {
    return this.#waiting !== undefined;
  }

  /** One waiter at a time: the one checkpoint that is under way. */
  reached(index: number): Promise<void> {
    if (this.#index >= index) return Promise.resolve();
    return new Promise((resolve) => {
      this.#waiting = { index, resolve };
    });
  }

  advance(index: number): void {
    // The index may go down: entries of a new leader that replace durable ones are not durable yet.
    if (this.#index !== Number.POSITIVE_INFINITY) this.#index = index;
    this.#wake();
  }

  /** Releases the waiter of a cancelled checkpoint, and all later ones. */
  abandon(): void {
    this.#index = Number.POSITIVE_INFINITY;
    this.#wake();
  }

  #wake(): void {
    if (this.#waiting === undefined || this.#waiting.index > this.#index) return;
    const { resolve } = this.#waiting;
    this.#waiting = undefined;
    resolve();
  }
}
