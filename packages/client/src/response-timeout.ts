import type { KvClock } from '@coterie/kv';

/** What a member that is well takes at the most to answer, in ms, as long as nothing else is known. */
const firstMs = 150;
/** Each time that a member was left for its silence, the next one has so many times as long. */
const growth = 8;
/** After so many times the longest patience they are forgotten: the call that went along would have shown by then. */
const memory = 2;

/**
 * How long members may be silent before another one is taken.
 *
 * A member that is busy with a large answer is as silent as one that hangs, and the call that keeps it busy goes with
 * the client to the next one, which is then silent too. So the next has longer, up to the time after which a connection
 * without a sign of life is given up anyway.
 */
export class ResponseTimeout {
  readonly #clock: KvClock;
  readonly #longestMs: number;
  #lost = 0;
  #lostAtMs = -Infinity;

  constructor(clock: KvClock, longestMs: number) {
    this.#clock = clock;
    this.#longestMs = longestMs;
  }

  get ms(): number {
    if (this.#clock.now() - this.#lostAtMs >= memory * this.#longestMs) this.#lost = 0;
    return Math.max(firstMs, Math.min(this.#longestMs, firstMs * growth ** this.#lost));
  }

  /** A member was left for its silence. */
  lost(): void {
    this.#lost++;
    this.#lostAtMs = this.#clock.now();
  }
}
