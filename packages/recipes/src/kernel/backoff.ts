/** An exponential delay that starts at `firstMs`. The exponent is bounded, because 0 times Infinity is NaN. */
export function backoffDelay(firstMs: number, longestMs: number, doublings: number): number {
  return Math.min(longestMs, firstMs * 2 ** Math.min(doublings, 64));
}

/** Exponential backoff for an operation that is retried until it succeeds. */
export class Backoff {
  #failures = 0;

  next(): number {
    return backoffDelay(50, 2_000, this.#failures++);
  }

  /** Call after a success. */
  reset(): void {
    this.#failures = 0;
  }
}
