/** The window of an idle session: two log entries. */
const startSize = 256;
const sizeMin = 16;

/**
 * Adapts the number of a session's commands in flight to what apply accepts, like TCP's congestion window.
 *
 * A small command can read much. Apply then postpones it, and every later command of the session must be sent again.
 * So they are resent in rounds of twice what got through last time, which keeps the cost of a burst linear. Further
 * writes wait in the `WriteQueue`, where lease renewals pass them.
 */
export class CommandWindow {
  #size = startSize;
  /** How many commands were in flight when one was last added. The window grows only while it is used. */
  #used = 0;
  #lastPostponed = 0;
  #roundEnd = Infinity;

  get size(): number {
    return this.#size;
  }

  /** The first sequence that must wait for the next round. Infinity if none does. */
  get roundEnd(): number {
    return this.#roundEnd;
  }

  endSlowStart(): void {
    this.#size = Infinity;
  }

  added(count: number): void {
    this.#used = count;
  }

  /** Call this for each settled command, with the sequences that remain in flight. */
  settled(lowest: number, next: number): void {
    if (this.#size < 2 * this.#used) this.#size++;
    if (lowest >= this.#roundEnd) this.#beginRound(lowest, next);
  }

  /** @returns false if this command was postponed before */
  postponed(lowest: number, next: number): boolean {
    const progress = lowest - this.#lastPostponed;
    this.#lastPostponed = lowest;
    this.#size = Math.max(sizeMin, Math.min(this.#size, 2 * progress));
    this.#beginRound(lowest, next);
    return progress > 0;
  }

  #beginRound(lowest: number, next: number): void {
    this.#roundEnd = lowest + this.#size < next ? lowest + this.#size : Infinity;
  }
}
