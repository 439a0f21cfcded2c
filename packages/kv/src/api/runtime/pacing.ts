import { sliceMs } from '@coterie/system';
import { onceAborted } from './abort-listeners.js';
import type { KvClock, KvScheduler } from './system-time.js';

/** Items between two clock reads. */
const stride = 32;

/**
 * Makes long loops yield to the event loop.
 *
 * Awaiting available items stays on the microtask queue, which blocks timers and sockets. A store has one pacer, so
 * concurrent loops share one time budget.
 */
export class Pacer {
  readonly clock: KvClock;
  readonly scheduler: KvScheduler;
  /**
   * The time of the first `pause` in this event-loop iteration. A deferred function clears it, so that idle time does
   * not count as blocking.
   */
  #since: number | undefined;
  #waiting: (() => void)[] = [];

  constructor(clock: KvClock, scheduler: KvScheduler) {
    this.clock = clock;
    this.scheduler = scheduler;
  }

  /**
   * Returns a promise to await if it is time to yield.
   *
   * Waiters resume in order, as many as fit into one time slice. Resuming all at once would block the event loop again.
   */
  pause(): Promise<void> | undefined {
    const now = this.clock.now();
    if (this.#since === undefined) this.#begin(now);
    else if (this.#waiting.length > 0 || now - this.#since >= sliceMs)
      return new Promise((resolve) => void this.#waiting.push(resolve));
    return undefined;
  }

  #begin(now: number): void {
    this.#since = now;
    this.scheduler.defer(this.#nextTurn);
  }

  readonly #nextTurn = (): void => {
    this.#since = undefined;
    if (this.#waiting.length > 0) void this.#wake();
  };

  async #wake(): Promise<void> {
    const began = this.clock.now();
    this.#begin(began);
    const waiting = this.#waiting;
    let woken = 0;
    while (woken < waiting.length && this.clock.now() - began < sliceMs) {
      for (const until = Math.min(woken + stride, waiting.length); woken < until; woken++) waiting[woken]!();
      // Lets the resumed waiters run before the clock is read again.
      await Promise.resolve();
    }
    this.#waiting = waiting.slice(woken);
  }

  /** Like `items.map(fn)`, but yields if there are many items. */
  map<T, R>(items: readonly T[], fn: (item: T) => R): R[] | Promise<R[]> {
    return items.length < stride ? items.map(fn) : this.#mapMany(items, fn);
  }

  async #mapMany<T, R>(items: readonly T[], fn: (item: T) => R): Promise<R[]> {
    const results: R[] = [];
    // Indexed, because an iterator that spans an `await` allocates a result for each item.
    for (let at = 0; at < items.length; at++) {
      if (at % stride === stride - 1) {
        const pause = this.pause();
        if (pause !== undefined) await pause;
      }
      results.push(fn(items[at]!));
    }
    return results;
  }

  /** Waits for `ms`, or until the signal fires. */
  sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
    const clock = this.clock.forCalls ?? this.clock;
    return new Promise((resolve) => {
      let unlisten: (() => void) | undefined;
      const done = () => {
        clock.clearInterval(timer);
        unlisten?.();
        resolve();
      };
      const timer = clock.setInterval(done, ms);
      if (signal !== undefined) unlisten = onceAborted(signal, done);
      if (signal?.aborted === true) done();
    });
  }

  now(): number {
    return this.clock.now();
  }
}
