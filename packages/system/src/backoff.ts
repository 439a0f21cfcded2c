/** An exponential delay that starts at `firstMs`. The exponent is bounded, because 0 times Infinity is NaN. */
export function backoffDelay(firstMs: number, longestMs: number, doublings: number): number {
  return Math.min(longestMs, firstMs * 2 ** Math.min(doublings, 64));
}

/** Exponential backoff for an operation that is retried until it succeeds. */
export class Backoff {
  readonly #firstMs: number;
  readonly #longestMs: number;
  #failures = 0;

  constructor(firstMs = 50, longestMs = 2_000) {
    this.#firstMs = firstMs;
    this.#longestMs = longestMs;
  }

  /** Counts a failure, and returns the delay before the next attempt. The caller adds any jitter. */
  next(): number {
    return backoffDelay(this.#firstMs, this.#longestMs, this.#failures++);
  }

  /** Call after a success. */
  reset(): void {
    this.#failures = 0;
  }
}

/** Limits retries to a share of all calls, so that a failing service gets a little more load and not a multiple. */
export class RetryBudget {
  readonly #share: number;
  readonly #max: number;
  #left: number;

  /** @param share the retries that each call earns */
  constructor(share: number, initial: number, max = initial) {
    this.#share = share;
    this.#max = max;
    this.#left = initial;
  }

  called(): void {
    this.#left = Math.min(this.#max, this.#left + this.#share);
  }

  /** Spends one retry. @returns false if none is left */
  retry(): boolean {
    if (this.#left < 1) return false;
    this.#left--;
    return true;
  }
}
