import type { KvClock, KvScheduler } from './pacing.js';
import { clearInterval, monotonicNow, setImmediate, setInterval, wallNow } from '@coterie/system';

/** Time of the running process. */
export const systemClock: KvClock = {
  now: monotonicNow,
  wallNow,
  setInterval: (fn, ms) => setInterval(fn, ms),
  clearInterval: (handle) => clearInterval(handle as NodeJS.Timeout),
};

/** The event loop of the running process. */
export const systemScheduler: KvScheduler = { defer: (fn) => void setImmediate(fn) };

/** Chance, where nothing depends on it but the spread of pauses. */
export const systemRandom = (): number => Math.random();
