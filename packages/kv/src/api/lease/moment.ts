import type { KvClock } from '../runtime/system-time.js';

/** A point in time by both clocks of a process. */
export interface Moment {
  /** Monotonic, in ms. */
  readonly ms: number;
  /** By the calendar, in ms. */
  readonly wallMs: number;
}

/** Now. */
export function momentOf(clock: KvClock): Moment {
  const ms = clock.now();
  return { ms, wallMs: clock.wallNow?.() ?? ms };
}

/**
 * How much time may have passed. The monotonic clock of Linux stands still while a machine sleeps or a virtual one is
 * suspended (nodejs/node#47724), so the calendar counts as well where it has moved further. One that was set back
 * counts for nothing; one that was set forward looks like sleep, and is taken for it: that costs a lease, never a
 * second holder.
 */
export function elapsedMs(since: Moment, now: Moment): number {
  return Math.max(now.ms - since.ms, now.wallMs - since.wallMs);
}
