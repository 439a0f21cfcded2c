/**
 * Time and timers of the running process, for whatever implements the ports of the other packages. All else takes them
 * through a port, so that a simulator can put its own in place.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { SystemClock } from '@coterie/system';
 *
 * const clock = new SystemClock();
 * clock.unref(); // its timers keep no process alive
 * const startedMs = clock.now();
 * const timer = clock.setInterval(() => console.log(clock.now() - startedMs), 1_000);
 * clock.clearInterval(timer);
 * ```
 */
export { startInterval, timerMsMax } from './long-timers.js';
export { SystemClock, systemRandom, systemTurns, systemWall } from './system-ports.js';
export {
  clearInterval,
  clearTimeout,
  monotonicNow,
  setImmediate,
  setInterval,
  setTimeout,
  timeoutSignal,
  wallNow,
} from './system-timers.js';
