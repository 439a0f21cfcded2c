import type { KvClock } from '@coterie/kv';
import { startInterval, wallNow } from '@coterie/system';

/** A monotonic clock in ms, for the recipes' waits. It has the same shape as the Raft driver's clock. */
export interface RecipeClock extends KvClock {
  /** The wall-clock time in ms, for cron jobs. Default: the system time. */
  wallNow?(): number;
  /** This clock, for the timeouts and pauses of a call. A virtual clock must fire those, or the call would hang. */
  readonly forCalls?: RecipeClock | undefined;
  /** Tells a virtual clock of a cron run, which may need real time. */
  waitFor?(work: Promise<void>): void;
}

/** The clock for a timer that a caller waits for. */
export const forCalls = (clock: RecipeClock): RecipeClock => clock.forCalls ?? clock;

/** `clock.setInterval` for any duration, also on an application's own clock that is built on the timers of Node.js. */
export function startTimer(clock: RecipeClock, fn: () => void, ms: number): unknown {
  return startInterval((step, stepMs) => clock.setInterval(step, stepMs), fn, ms);
}

/** The wall-clock time in ms. */
export const wallTime = (clock: RecipeClock): number => clock.wallNow?.() ?? wallNow();

/** Keeps a clock's timer from holding the process alive, if it is a timer of Node.js. */
export function unref(timer: unknown): unknown {
  (timer as { unref?: () => void } | undefined)?.unref?.();
  return timer;
}
