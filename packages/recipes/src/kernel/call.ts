import type { CallOptions } from '@coterie/kv';
import type { RecipeClock } from './system-clock.js';
import { timedOut, waitLimits, within, type WaitLimits } from './waiting.js';

/**
 * The signal and timeout of an application's call, shared by all its steps.
 *
 * There is no default timeout, because the call may wait for other processes.
 */
export class Call {
  readonly signal: AbortSignal | undefined;
  readonly #clock: RecipeClock;
  readonly #timeoutMs: number | undefined;
  readonly #untilMs: number;

  /** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_ABORTED, and ERR_TIMEOUT for a timeout of 0 */
  constructor(opts: CallOptions | undefined, clock: RecipeClock) {
    const { signal, timeoutMs } = waitLimits(opts);
    if (timeoutMs === 0) throw timedOut(0);
    this.signal = signal;
    this.#clock = clock;
    this.#timeoutMs = timeoutMs;
    this.#untilMs = timeoutMs === undefined ? Infinity : clock.now() + timeoutMs;
  }

  /**
   * The options for the next step.
   * @throws CoterieError ERR_TIMEOUT
   */
  rest(): CallOptions {
    const leftMs = this.#untilMs === Infinity ? Infinity : this.#untilMs - this.#clock.now();
    if (leftMs <= 0) throw timedOut(this.#timeoutMs!);
    // Rounded, because the store's errors quote it.
    return { signal: this.signal, timeoutMs: Math.ceil(leftMs) };
  }

  /**
   * Waits for work that continues even if this call gives up.
   *
   * @throws CoterieError ERR_ABORTED, ERR_TIMEOUT; and what `work` rejects with
   */
  async wait<T>(work: Promise<T>): Promise<T> {
    let limits: WaitLimits;
    try {
      limits = waitLimits(this.rest());
    } catch (error) {
      // The call has already given up, and a later rejection must not be unhandled.
      work.catch(() => undefined);
      throw error;
    }
    return within(work, limits, this.#clock, this.#timeoutMs);
  }
}

/**
 * A call of several requests that waits for no other process. Without `timeoutMs` each request has the store's default
 * timeout, so the call fails without a quorum instead of hanging.
 */
export class Deadline extends Call {
  readonly #explicit: boolean;

  constructor({ signal, timeoutMs }: CallOptions, clock: RecipeClock) {
    super({ signal, timeoutMs }, clock);
    this.#explicit = timeoutMs !== undefined;
  }

  override rest(): CallOptions {
    return this.#explicit ? super.rest() : { signal: this.signal };
  }
}
