import type { KvClock } from '../runtime/system-time.js';

/** A point in time on both clocks of a process. */
export interface Moment {
  /** Monotonic, in ms. */
  readonly ms: number;
  /** Wall-clock time, in ms. */
  readonly wallMs: number;
}

/** The current time. */
export function momentOf(clock: KvClock): Moment {
  const ms = clock.now();
  return { ms, wallMs: clock.wallNow?.() ?? ms };
}

/**
 * An upper bound of the elapsed time. Linux's monotonic clock stops while a machine is suspended (nodejs/node#47724),
 * so the wall clock counts if it has advanced further. A backward jump is ignored. A forward jump counts as suspension,
 * which may lose a lease but never allows a second holder.
 */
export function elapsedMs(since: Moment, now: Moment): number {
  return Math.max(now.ms - since.ms, now.wallMs - since.wallMs);
}
