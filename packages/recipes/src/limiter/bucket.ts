import type { Limit } from './limiter-options.js';

/** Absorbs rounding errors, so that a permit is available after exactly `retryAfterMs`. */
const epsilon = 1e-6;

/**
 * The generic cell rate algorithm (GCRA) in its leaky bucket form. It stores the available permits instead of a
 * theoretical arrival time, because a count means the same on every process's clock.
 */
export class Bucket {
  /** The available permits at the last `refill`. May be fractional or negative. */
  level: number;
  readonly #limit: Limit;
  #atMs: number;

  constructor(limit: Limit, nowMs: number) {
    this.#limit = limit;
    this.level = limit.burst;
    this.#atMs = nowMs;
  }

  /** The whole permits at the last `refill`. */
  get permits(): number {
    return Math.max(0, Math.floor(this.level + epsilon));
  }

  refill(nowMs: number): void {
    this.raiseTo(this.level + (nowMs - this.#atMs) * this.#limit.permitsPerMs);
    this.#atMs = nowMs;
  }

  /** Applies another lower bound on the level. */
  raiseTo(level: number): void {
    this.level = Math.min(this.#limit.burst, Math.max(this.level, level));
  }

  /** The time from the last `refill` until this many permits are available. */
  msUntil(permits: number): number {
    return Math.max(1, Math.ceil((permits - epsilon / 2 - this.level) / this.#limit.permitsPerMs));
  }
}
