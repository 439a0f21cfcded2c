import type { Resilience } from './resilience.js';

/** The window slides one bucket at a time. */
const bucketCount = 10;

interface Bucket {
  readonly sinceMs: number;
  calls: number;
  failures: number;
}

/** Counts the calls and failures of one instance within the last `windowMs`. */
export class RecentCalls {
  readonly #settings: Resilience['breaker'];
  readonly #now: () => number;
  readonly #buckets: Bucket[] = [];

  constructor(settings: Resilience['breaker'], now: () => number) {
    this.#settings = settings;
    this.#now = now;
  }

  add(ok: boolean): void {
    const now = this.#now();
    const { windowMs } = this.#settings;
    while (this.#buckets.length > 0 && this.#buckets[0]!.sinceMs <= now - windowMs) this.#buckets.shift();
    let bucket = this.#buckets.at(-1);
    if (bucket === undefined || now >= bucket.sinceMs + windowMs / bucketCount) {
      bucket = { sinceMs: now, calls: 0, failures: 0 };
      this.#buckets.push(bucket);
    }
    bucket.calls++;
    if (!ok) bucket.failures++;
  }

  tooManyFailed(): boolean {
    const { failing, windowMs, callsPerSecond } = this.#settings;
    let [calls, failures] = [0, 0];
    for (const bucket of this.#buckets) {
      calls += bucket.calls;
      failures += bucket.failures;
    }
    // With an infinite window, 0 * Infinity would be NaN.
    const callsMin = callsPerSecond === 0 ? 0 : (callsPerSecond * windowMs) / 1_000;
    return calls >= callsMin && failures >= calls * failing;
  }
}
