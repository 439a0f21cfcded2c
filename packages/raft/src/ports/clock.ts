/** The driver's source of time: `performance.now` and timers in production, virtual time in the simulator. */
export interface Clock {
  /**
   * Monotonic time in ms, from an arbitrary origin. A stopped clock halts elections and expiry, but does not affect
   * safety.
   */
  now(): number;
  /**
   * Calls `fn` every `ms` until cleared, never synchronously. A late timer fires once: missed intervals are skipped.
   */
  setInterval(fn: () => void, ms: number): unknown;
  /** Stops the timer, which never fires afterwards. Idempotent. */
  clearInterval(handle: unknown): void;
}

/** Schedules the driver's next iteration, after the work already queued on the event loop. */
export interface TurnScheduler {
  /** Calls `fn` once, asynchronously. Callbacks run in the order in which they were deferred. */
  defer(fn: () => void): void;
}

/** Wall-clock time in ms since the Unix epoch. It is informational and never compared. */
export interface WallClock {
  /** May jump forward or backward. */
  wallMs(): number;
}
