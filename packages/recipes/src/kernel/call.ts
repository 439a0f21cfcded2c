import type { CallOptions } from '@coterie/kv';
import type { RecipeClock } from './system-clock.js';
import { waitLimits, timedOut, within } from './waiting.js';

/**
 * One call of an application that takes several steps: its signal and its time are for all of them together.
 *
 * A call that waits for others has no time limit but the one that it is told.
 */
export class Call {
  readonly signal: AbortSignal | undefined;
  readonly #clock: RecipeClock;
  readonly #timeoutMs: number | undefined;
  readonly #untilMs: number;

  /** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_ABORTED, and ERR_TIMEOUT for one that has no time at all */
  constructor(opts: CallOptions | undefined, clock: RecipeClock) {
    const { signal, timeoutMs } = waitLimits(opts);
    if (timeoutMs === 0) throw timedOut(0);
    this.signal = signal;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#untilMs = timeoutMs === undefined ? Infinity : clock.now() + timeoutMs;
  }

  /** What is left for the next step. @throws CoterieError ERR_TIMEOUT */
  rest(): CallOptions {
    const leftMs = this.#untilMs - this.#clock.now();
    if (leftMs <= 0) throw timedOut(this.#timeoutMs!);
    // Whole ones: errors of the store name them.
    return { signal: this.signal, timeoutMs: Math.ceil(leftMs) };
  }

  /**
   * Waits for something that goes on without this call.
   *
   * @throws CoterieError ERR_ABORTED, ERR_TIMEOUT; and what `work` rejects with
   */
  async wait<T>(work: Promise<T>): Promise<T> {
    // Whoever gives up leaves it behind: its fate is nobody's then.
    work.catch(() => undefined);
    return within(work, waitLimits(this.rest()), this.#clock, this.#timeoutMs);
  }
}
