import { clearInterval, monotonicNow, setImmediate, setInterval, wallNow } from '@coterie/system';

/** A monotonic clock, in ms. It has the shape of the Raft driver's clock, so that one object can serve both. */
export interface KvClock {
  now(): number;
  /** Wall-clock time, in ms. Unlike the monotonic clock, it advances while the machine is suspended. */
  wallNow?(): number;
  setInterval(fn: () => void, ms: number): unknown;
  clearInterval(handle: unknown): void;
  /** This clock, for the timeouts and pauses of a call. A virtual clock must fire those, or the call would hang. */
  readonly forCalls?: KvClock | undefined;
}

/** Runs a function after everything that is already queued on the event loop. */
export interface KvScheduler {
  defer(fn: () => void): void;
}

/** The process's clock and timers. */
export const systemClock: KvClock = {
  now: monotonicNow,
  wallNow,
  setInterval: (fn, ms) => setInterval(fn, ms),
  clearInterval: (handle) => clearInterval(handle as NodeJS.Timeout),
};

/** The process's event loop. */
export const systemScheduler: KvScheduler = { defer: (fn) => void setImmediate(fn) };

/** Runs a function once no microtask is left, and before the event loop goes on. Call it from a microtask. */
export function afterMicrotasks(fn: () => void): void {
  process.nextTick(fn);
}

/** Randomness for backoff jitter. */
export const systemRandom = (): number => Math.random();
