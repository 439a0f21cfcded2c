/** The longest delay of a Node.js timer, about 24.8 days. Node replaces a longer delay with 1 ms. */
export const timerMsMax = 2 ** 31 - 1;

/**
 * Starts an interval of any length on a timer that is limited to `timerMsMax`. `Infinity` never fires.
 *
 * A long interval is divided into equal steps of one underlying interval, so its handle stays the same for its whole
 * life and is cleared and unreferenced like any other. Steps are rounded up: `fn` is never early, and at most 1 ms per
 * step late.
 */
export function startInterval<H>(start: (fn: () => void, ms: number) => H, fn: () => void, ms: number): H {
  if (!(ms > timerMsMax)) return start(fn, ms);
  const steps = Math.ceil(ms / timerMsMax);
  const stepMs = ms === Infinity ? timerMsMax : Math.min(timerMsMax, Math.ceil(ms / steps));
  let elapsedSteps = 0;
  return start(() => {
    if (++elapsedSteps < steps) return;
    elapsedSteps = 0;
    fn();
  }, stepMs);
}
