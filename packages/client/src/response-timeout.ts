import type { KvClock } from '@coterie/kv';

/** The initial timeout, in ms. */
const firstMs = 150;
/** The factor by which the timeout grows at each switch away from a silent member. */
const growth = 8;
/** The timeout resets after this multiple of its maximum. A slow call would have recurred by then. */
const memory = 2;

/**
 * How long a member may be silent before the client switches to another.
 *
 * A member that is busy with a large answer looks like one that hangs, and the retried call makes the next member
 * silent too. So the timeout grows with each switch, up to the connection's keepalive timeout.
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

  /** Records a switch away from a silent member. */
  lost(): void {
    this.#lost++;
    this.#lostAtMs = this.#clock.now();
  }
}
