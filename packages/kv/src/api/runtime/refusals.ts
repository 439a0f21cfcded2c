import type { KvScheduler } from './system-time.js';

/** What a call reads from {@link Refusals.turn} when it starts. */
export type Turn = Promise<void> | undefined;

/**
 * Makes retry loops yield to the event loop.
 *
 * A store that is closed, removed, failed or rebuilding refuses a call within microtasks. A caller that retries at once
 * would keep timers, sockets, signal handlers and the rebuild itself from ever running. So a call that starts in the
 * same iteration as a failure, and fails too, reports that in the next iteration. No other call is delayed.
 */
export class Refusals {
  /** Set by a failure. It resolves, and is unset, in the next iteration. */
  turn: Turn;
  readonly #scheduler: KvScheduler;

  constructor(scheduler: KvScheduler) {
    this.#scheduler = scheduler;
  }

  /** Records that a call has failed. */
  #note(): void {
    this.turn ??= new Promise((resolve) =>
      this.#scheduler.defer(() => {
        this.turn = undefined;
        resolve();
      }),
    );
  }

  /** Fails a call. Return the result from an async function: without a `turn`, it throws at once. */
  fail(error: unknown, turn: Turn): Promise<never> {
    this.#note();
    if (turn === undefined) throw error;
    return turn.then(() => Promise.reject(error as Error));
  }

  /** Runs a call. The most frequent ones use `turn` and `fail` themselves, which costs no closure and no promise. */
  async run<T>(call: () => Promise<T>): Promise<T> {
    const { turn } = this;
    try {
      return await call();
    } catch (error) {
      return this.fail(error, turn);
    }
  }
}
