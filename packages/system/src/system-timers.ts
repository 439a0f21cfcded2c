import timers from 'node:timers';
import { startInterval, timerMsMax } from './long-timers.js';
import { inRootContext } from './root-context.js';

// Captured when Coterie is loaded. An application's test that fakes timers later affects only its own code: a timer of
// ours that was started on the fake would never fire once the real timers are back.
const { setTimeout: nodeSetTimeout, setInterval: nodeSetInterval, setImmediate: nodeSetImmediate } = timers;
const { clearImmediate } = timers;
const nextTick = process.nextTick.bind(process);

// Timers start in the root context. Most of them serve many calls, and outlive the one that happens to start them.

/** `clearTimeout` of the running process. */
export const clearTimeout = timers.clearTimeout;
/** `clearInterval` of the running process. */
export const clearInterval = timers.clearInterval;

type Callback = (...args: unknown[]) => void;

/** `setTimeout` of the running process, for any duration. `Infinity` never fires. */
export const setTimeout = ((fn: Callback, ms = 1, ...args: unknown[]): NodeJS.Timeout => {
  if (!(ms > timerMsMax)) return inRootContext(() => nodeSetTimeout(fn, ms, ...args));
  const timer = setInterval(() => {
    clearInterval(timer);
    fn(...args);
  }, ms);
  return timer;
}) as typeof timers.setTimeout;

/** `setInterval` of the running process, for any duration. `Infinity` never fires. */
export const setInterval = ((fn: Callback, ms = 1, ...args: unknown[]): NodeJS.Timeout =>
  inRootContext(() =>
    startInterval<NodeJS.Timeout>(nodeSetInterval, () => fn(...args), ms),
  )) as typeof timers.setInterval;

/** `AbortSignal.timeout` for any duration, including fractions and `Infinity`. Does not keep the process alive. */
export function timeoutSignal(ms: number): AbortSignal {
  if (ms <= timerMsMax) return AbortSignal.timeout(Math.ceil(ms));
  const controller = new AbortController();
  if (ms === Infinity) return controller.signal;
  const timedOut = () => controller.abort(new DOMException('The operation was aborted due to timeout', 'TimeoutError'));
  setTimeout(timedOut, ms).unref();
  return controller.signal;
}

/** Waits for any duration, or until the signal aborts. With `ref: false`, it does not keep the process alive. */
export function pause(ms: number, { signal, ref }: { signal?: AbortSignal; ref?: boolean } = {}): Promise<void> {
  return new Promise((resolve) => {
    const end = (): void => {
      clearTimeout(timer);
      signal?.removeEventListener('abort', end);
      resolve();
    };
    const timer = setTimeout(end, ms);
    if (ref === false) timer.unref();
    signal?.addEventListener('abort', end);
    if (signal?.aborted) end();
  });
}

/** `setImmediate` of the running process. */
export const setImmediate = ((fn: Callback, ...args: unknown[]): NodeJS.Immediate =>
  inRootContext(() => nodeSetImmediate(fn, ...args))) as typeof timers.setImmediate;
/**
 * Runs a function once no microtask is left, as a tick does that a microtask has queued. Jest can fake `nextTick`
 * before Coterie is loaded, but not `node:timers`, so an immediate is the fallback for a tick that never comes.
 */
export function afterMicrotasks(fn: () => void): void {
  let hasRun = false;
  const run = (): void => {
    if (hasRun) return;
    hasRun = true;
    clearImmediate(immediate);
    fn();
  };
  const immediate = setImmediate(run);
  void Promise.resolve().then(() => nextTick(run));
}
/** `performance.now` of the running process. */
export const monotonicNow = performance.now.bind(performance);
/** When {@link monotonicNow} was 0, by the monotonic clock that all processes of the machine share. */
export const monotonicOriginMs = measureOrigin();
/** `Date.now` of the running process. */
export const wallNow = Date.now;

/** The process may be descheduled between two readings, which only ever makes their difference larger. */
function measureOrigin(): number {
  const difference = (): number => -monotonicNow() + Number(process.hrtime.bigint()) / 1e6;
  return Math.min(difference(), difference(), difference());
}
