import { onceAborted } from './abort-listeners.js';
import type { KvClock, KvScheduler } from './system-time.js';

/** Less than the promised 5 ms: the item under way is still to be finished. */
const stretchMs = 4;
/** Items between looks at the clock in a loop of small steps. */
const stride = 32;

/**
 * Gives the event loop back when our own loops have held it for long.
 *
 * Promises alone never do: a consumer that awaits items which are at hand runs on the microtask queue, and timers and
 * sockets wait. One for a store, so that many loops at once give way together.
 */
export class Pacer {
  readonly #clock: KvClock;
  readonly #scheduler: KvScheduler;
  /**
   * When this turn of the event loop was first asked about; undefined: not yet. Its end is told by a function that was
   * deferred then, so that a loop which did nothing for long is not taken for one that was held.
   */
  #since: number | undefined;
  #waiting: (() => void)[] = [];

  constructor(clock: KvClock, scheduler: KvScheduler) {
    this.#clock = clock;
    this.#scheduler = scheduler;
  }

  /**
   * Something to wait for before going on, when it is time to give way.
   *
   * Those who wait go on in the order in which they came, as many as fit into one stretch: very many that went on at
   * once would hold the loop as if nobody had paused.
   */
  pause(): Promise<void> | undefined {
    const now = this.#clock.now();
    if (this.#since === undefined) this.#begin(now);
    else if (this.#waiting.length > 0 || now - this.#since >= stretchMs)
      return new Promise((resolve) => void this.#waiting.push(resolve));
    return undefined;
  }

  #begin(now: number): void {
    this.#since = now;
    this.#scheduler.defer(this.#nextTurn);
  }

  readonly #nextTurn = (): void => {
    this.#since = undefined;
    if (this.#waiting.length > 0) void this.#wake();
  };

  async #wake(): Promise<void> {
    const began = this.#clock.now();
    this.#begin(began);
    const waiting = this.#waiting;
    let woken = 0;
    while (woken < waiting.length && this.#clock.now() - began < stretchMs) {
      for (const until = Math.min(woken + stride, waiting.length); woken < until; woken++) waiting[woken]!();
      // What they do first is done before the clock is looked at again.
      await Promise.resolve();
    }
    this.#waiting = waiting.slice(woken);
  }

  /** `items.map(fn)`, giving way in between where they are many. The items are at hand and their number is bounded. */
  map<T, R>(items: readonly T[], fn: (item: T) => R): R[] | Promise<R[]> {
    return items.length < stride ? items.map(fn) : this.#mapMany(items, fn);
  }

  async #mapMany<T, R>(items: readonly T[], fn: (item: T) => R): Promise<R[]> {
    const results: R[] = [];
    for (const item of items) {
      if (results.length % stride === stride - 1) {
        const pause = this.pause();
        if (pause !== undefined) await pause;
      }
      results.push(fn(item));
    }
    return results;
  }

  /**
   * Waits.
   * @returns at once when the signal fires
   */
  sleep(ms: number, signal: AbortSignal | undefined): Promise<void> {
    return new Promise((resolve) => {
      let unlisten: (() => void) | undefined;
      const done = () => {
        this.#clock.clearInterval(timer);
        unlisten?.();
        resolve();
      };
      const timer = this.#clock.setInterval(done, ms);
      if (signal !== undefined) unlisten = onceAborted(signal, done);
      if (signal?.aborted === true) done();
    });
  }

  now(): number {
    return this.#clock.now();
  }
}
