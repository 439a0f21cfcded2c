const firstMs = 50;
const longestMs = 2_000;

/** Exponential backoff for an operation that is retried until it succeeds. */
export class Backoff {
  #nextMs = firstMs;

  next(): number {
    const ms = this.#nextMs;
    this.#nextMs = Math.min(longestMs, ms * 2);
    return ms;
  }

  /** Call after a success. */
  reset(): void {
    this.#nextMs = firstMs;
  }
}
