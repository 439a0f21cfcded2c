import { onceAborted } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import type { Sessions } from '../kernel/sessions.js';
import { forCalls, startTimer, type RecipeClock } from '../kernel/system-clock.js';

/** The wait for the cluster's first response is counted in this many steps. */
const silentSteps = 10;

/** The timeout of one acquisition: first for the cluster to respond, then for the lock. */
export class AcquireTimeout {
  readonly timeoutMs: number;
  /** Why it expired: the cluster answered no write of this process, or the lock was not granted in time. */
  over: 'silent' | 'busy' | undefined;
  readonly #abort = new AbortController();
  readonly #clock: RecipeClock;
  readonly #unlisten: () => void;
  readonly #startMs: number;
  #timer: unknown;

  /**
   * A call without a timeout waits until a whole session TTL passes without a response.
   *
   * @param heard whether the cluster has answered any write of this process since the wait began or this was last asked
   */
  constructor(call: Call, { clock, ttlMs }: Sessions, wasAnswered: () => boolean) {
    const { signal, timeoutMs = Infinity } = call.rest();
    this.timeoutMs = timeoutMs;
    this.#clock = forCalls(clock);
    this.#startMs = clock.now();
    this.#unlisten =
      signal === undefined ? () => undefined : onceAborted(signal, () => this.#abort.abort(signal.reason));
    let steps = 0;
    // Counted instead of measured, because a suspended process could not receive a response.
    const step = (): void => {
      if (++steps % silentSteps > 0) return;
      // The call's own write may only be waiting behind others.
      if (!wasAnswered()) this.#end('silent');
      else if (timeoutMs !== Infinity) this.#end('busy');
    };
    this.#timer = startTimer(this.#clock, step, (timeoutMs === Infinity ? ttlMs : timeoutMs) / silentSteps);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** The cluster has responded. The remaining time is for waiting on the lock. */
  answered(): void {
    this.#clock.clearInterval(this.#timer);
    this.#timer = undefined;
    if (this.timeoutMs === Infinity) return;
    const untilMs = this.#startMs + this.timeoutMs;
    this.#timer = startTimer(this.#clock, () => this.#end('busy'), Math.max(1, untilMs - this.#clock.now()));
  }

  #end(how: 'silent' | 'busy'): void {
    this.over ??= how;
    this.#abort.abort();
  }

  end(): void {
    this.#unlisten();
    this.#clock.clearInterval(this.#timer);
  }
}
