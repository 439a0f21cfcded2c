import type { TurnScheduler } from '@coterie/raft';

/** After this many reads, the next one yields to the event loop. */
const readsPerYield = 1024;

/**
 * Makes reads from memory yield to the event loop now and then.
 *
 * A loop that awaits such reads stays on the microtask queue, which blocks timers and sockets, including a peer's
 * heartbeats. Unlike `Pacer`, this counts reads instead of time, so a read does not wait only because the previous one
 * was long ago.
 */
export class ReadPacer {
  readonly #turns: TurnScheduler;
  #left = readsPerYield;
  #nextTurn: Promise<void> | undefined;

  constructor(turns: TurnScheduler) {
    this.#turns = turns;
  }

  /**
   * Counts a read.
   *
   * @returns a promise to await first, if it is time to yield
   */
  take(): Promise<void> | undefined {
    if (this.#left-- > 0) return undefined;
    this.#nextTurn ??= new Promise((resolve) => {
      this.#turns.defer(() => {
        this.#nextTurn = undefined;
        this.#left = readsPerYield;
        resolve();
      });
    });
    return this.#nextTurn;
  }
}
