import type { RaftCore } from '../core/core.js';
import type { Clock } from '../ports/clock.js';
import type { NodeOptions } from './options.js';

/** Send times are recorded at most this many times per lease length. */
const timesKept = 64;

/**
 * The minimum duration, in ms, of a promise of `ticks` ticks. Two ticks may follow immediately: the next one, and one
 * whose timer fired before the promise was made.
 */
export function promiseMs(ticks: number, heartbeatMs: number): number {
  return Math.max(0, ticks - 2) * heartbeatMs;
}

/**
 * Whether this leader may serve reads locally. The lease starts when it sent the heartbeats that a quorum confirmed,
 * and lasts as long as their promises, minus the allowed clock drift (thesis §6.4.1). See `core/lease.ts`.
 *
 * The clock is checked on each read, not by a timer, so a process that was paused never serves on an expired lease.
 */
export class LeaderLease {
  readonly #core: RaftCore;
  readonly #clock: Clock;
  readonly #lengthMs: number;
  readonly #positions: number[] = [];
  readonly #times: number[] = [];

  constructor(core: RaftCore, clock: Clock, promisedMs: number, options: NodeOptions) {
    this.#core = core;
    this.#clock = clock;
    this.#lengthMs = (promisedMs * (100 - options.leaseDriftPercent)) / 100;
  }

  /** Heartbeats of this position are about to be sent. */
  sent(position: number): void {
    const now = this.#clock.now();
    const last = this.#times.at(-1);
    // A position that is not recorded counts from the previous one, which shortens the lease slightly.
    if (last !== undefined && now - last < this.#lengthMs / timesKept) return;
    this.#positions.push(position);
    this.#times.push(now);
    while (this.#times.length > 1 && this.#times[0]! + this.#lengthMs < now) {
      this.#times.shift();
      this.#positions.shift();
    }
  }

  holds(): boolean {
    const confirmed = this.#core.leasePosition;
    if (confirmed === 0) return false;
    for (let i = this.#positions.length - 1; i >= 0; i--) {
      if (this.#positions[i]! <= confirmed) return this.#clock.now() < this.#times[i]! + this.#lengthMs;
    }
    return false;
  }
}
