/**
 * The process's real time and timers, for implementing the other packages' ports. All other code uses those ports, so
 * the simulator can replace them.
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
export { Backoff, backoffDelay, RetryBudget } from './backoff.js';
export { allowedFlightMs, resizedWindow, type Flight } from './delivery-rate.js';
export { startInterval, timerMsMax } from './long-timers.js';
export { paceRequests } from './paced-requests.js';
export { Pacer } from './pacer.js';
export { parseUrl } from './parse-url.js';
export { answerAfterHalfClose, discardBody, limitPipelining, piecesMax } from './pipelining.js';
export { inRootContext } from './root-context.js';
export { sameFile, sameLock } from './same-file.js';
export { syncFile } from './sync-file.js';
export { isBusy, retryWhileBusy, retryWhileBusySync } from './system-busy-files.js';
export {
  heapLimitBytes,
  memoryLimitBytes,
  SystemClock,
  systemRandom,
  systemTurns,
  systemWall,
} from './system-ports.js';
export { onStopRequest, stopSignals } from './system-stop-requests.js';
export {
  clearInterval,
  clearTimeout,
  monotonicNow,
  pause,
  setImmediate,
  setInterval,
  setTimeout,
  timeoutSignal,
  wallNow,
} from './system-timers.js';
export { utf8Text } from './utf8-text.js';
export { sliceMs, TimeSlice } from './time-slice.js';
export { coterieVersion } from './version.js';
export { ensureWorkingDirectory } from './system-working-directory.js';
export { describeFirstWait, describeLag, describeShortage, lacksDescriptor } from './shortages.js';
