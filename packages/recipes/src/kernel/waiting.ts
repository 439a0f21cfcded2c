import { CoterieError, invalidWrite } from '@coterie/errors';
import { onceAborted, type CallOptions } from '@coterie/kv';
import { checkDuration } from './arguments.js';
import { forCalls, startTimer, type RecipeClock } from './system-clock.js';

/** The caller's limits on a wait. */
export interface WaitLimits {
  readonly signal?: AbortSignal | undefined;
  /** Undefined for no limit. */
  readonly timeoutMs?: number | undefined;
}

/** @throws CoterieError ERR_INVALID_ARGUMENT, or ERR_ABORTED for a signal that has fired */
export function waitLimits(opts: CallOptions = {}): WaitLimits {
  const { signal, timeoutMs } = opts;
  // Checked by shape, because test runners and workers have their own AbortSignal classes.
  if (signal !== undefined && typeof signal?.addEventListener !== 'function')
    throw invalidWrite('signal', 'must be an AbortSignal');
  if (timeoutMs !== undefined) checkDuration(timeoutMs, 'timeoutMs');
  if (signal?.aborted === true) throw aborted(signal);
  return { signal, timeoutMs: timeoutMs === Infinity ? undefined : timeoutMs };
}

export function aborted(signal: AbortSignal): CoterieError<'ERR_ABORTED'> {
  return new CoterieError('ERR_ABORTED', { message: 'the wait was aborted by its signal', cause: signal.reason });
}

interface Waiter {
  resolve(value: unknown): void;
  reject(error: unknown): void;
}

const waitersByWork = new WeakMap<Promise<unknown>, Set<Waiter>>();

/**
 * A promise keeps its reactions until it settles, and shared work, such as opening a session, lasts as long as an
 * outage. So the work gets one reaction, and a waiter that gives up leaves this set.
 */
function waitersOf(work: Promise<unknown>): Set<Waiter> {
  const known = waitersByWork.get(work);
  if (known !== undefined) return known;
  const waiters = new Set<Waiter>();
  waitersByWork.set(work, waiters);
  const settle = (how: keyof Waiter) => (result: unknown) => {
    waitersByWork.delete(work);
    for (const waiter of waiters) waiter[how](result);
  };
  work.then(settle('resolve'), settle('reject'));
  return waiters;
}

/**
 * Waits for `work` until the signal fires or the timeout passes. The work itself is not cancelled. No timer or listener
 * is left behind.
 *
 * @param wholeMs the timeout of the whole call, for the error message
 * @throws CoterieError ERR_ABORTED, ERR_TIMEOUT; and what `work` rejects with
 */
export async function within<T>(
  work: Promise<T>,
  { signal, timeoutMs }: WaitLimits,
  clock: RecipeClock,
  wholeMs = timeoutMs,
): Promise<T> {
  if (signal === undefined && timeoutMs === undefined) {
    // Later waiters get a new reaction. With the earlier one, they would overtake this waiter.
    waitersByWork.delete(work);
    return work;
  }
  let unlisten: (() => void) | undefined;
  let timer: unknown;
  const givenUp = new Promise<never>((_resolve, reject) => {
    if (signal !== undefined) unlisten = onceAborted(signal, () => reject(aborted(signal)));
    if (timeoutMs !== undefined) timer = startTimer(forCalls(clock), () => reject(timedOut(wholeMs!)), timeoutMs);
  });
  const waiters = waitersOf(Promise.resolve(work));
  let waiter!: Waiter;
  try {
    return await new Promise<T>((resolve, reject) => {
      waiter = { resolve, reject };
      waiters.add(waiter);
      // As a reaction too, so that work that has already settled wins.
      givenUp.catch(reject);
    });
  } finally {
    waiters.delete(waiter);
    unlisten?.();
    if (timeoutMs !== undefined) clock.clearInterval(timer);
  }
}

export function timedOut(timeoutMs: number): CoterieError<'ERR_TIMEOUT'> {
  return new CoterieError('ERR_TIMEOUT', { message: `the wait timed out after ${Math.ceil(timeoutMs)} ms` });
}

/** Sleeps, and resolves early when the signal fires. */
export function sleep(ms: number, clock: RecipeClock, signal: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const done = () => {
      clock.clearInterval(timer);
      unlisten();
      resolve();
    };
    const timer = startTimer(clock, done, ms);
    const unlisten = onceAborted(signal, done);
    if (signal.aborted) done();
  });
}
