import { setImmediate, setTimeout } from '@coterie/system';

/** Uses `setImmediate` for no delay, and otherwise a timer that does not keep the process alive. */
export function scheduleOnEventLoop(delayMs: number, fn: () => void): void {
  if (delayMs <= 0) setImmediate(fn);
  else setTimeout(fn, delayMs).unref();
}
