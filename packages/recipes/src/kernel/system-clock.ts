import { clearInterval, monotonicNow, setInterval, startInterval } from '@coterie/system';

/** Time for waits; the shape of the driver's clock. Monotonic, in ms. */
export interface RecipeClock {
  now(): number;
  /** What the calendar says, in ms: for jobs that are due at a time of day. Default: that of the process. */
  wallNow?(): number;
  setInterval(fn: () => void, ms: number): unknown;
  clearInterval(handle: unknown): void;
}

/** Time of the running process. */
export const systemClock: RecipeClock = {
  now: monotonicNow,
  setInterval: (fn, ms) => setInterval(fn, ms),
  clearInterval: (handle) => clearInterval(handle as NodeJS.Timeout),
};

/** `clock.setInterval` for any duration, also on an application's own clock that is built on the timers of Node.js. */
export function startTimer(clock: RecipeClock, fn: () => void, ms: number): unknown {
  return startInterval((step, stepMs) => clock.setInterval(step, stepMs), fn, ms);
}
