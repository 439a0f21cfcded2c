const firstMs = 50;
const longestMs = 2_000;

/** Pauses between tries of something that has to be done in the end: each twice as long as the one before. */
export class Backoff {
  #nextMs = firstMs;

  next(): number {
    const ms = this.#nextMs;
    this.#nextMs = Math.min(longestMs, ms * 2);
    return ms;
  }

  /** It went well: the next trouble is a new one. */
  reset(): void {
    this.#nextMs = firstMs;
  }
}
