import type { Clock, TurnScheduler } from '../ports/clock.js';

/**
 * Drives logical time. A late timer causes only one tick, because a burst of catch-up ticks after a blocked event loop
 * would make every follower campaign at once.
 *
 * The tick is deferred to the end of the iteration, so that messages that arrived during the block are read before the
 * leader is judged silent.
 */
export class Ticker {
  readonly #clock: Clock;
  readonly #handle: unknown;
  #waiting = false;
  #stopped = false;

  constructor(clock: Clock, turns: TurnScheduler, intervalMs: number, tick: () => void) {
    this.#clock = clock;
    this.#handle = clock.setInterval(() => {
      if (this.#waiting) return;
      this.#waiting = true;
      turns.defer(() => {
        this.#waiting = false;
        if (!this.#stopped) tick();
      });
    }, intervalMs);
  }

  stop(): void {
    this.#stopped = true;
    this.#clock.clearInterval(this.#handle);
  }
}
