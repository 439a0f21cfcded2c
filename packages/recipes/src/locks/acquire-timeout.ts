import { onceAborted } from '@coterie/kv';
import type { Call } from '../kernel/call.js';
import type { Sessions } from '../kernel/sessions.js';
import { startTimer, type RecipeClock } from '../kernel/system-clock.js';

/** Steps in which the time passes that a call waits for a sign of the cluster. */
const silentSteps = 10;

/** How long one call waits for the cluster, and then for its turn. */
export class AcquireTimeout {
  readonly timeoutMs: number;
  /** What the time went by with. */
  over: 'silent' | 'busy' | undefined;
  readonly #abort = new AbortController();
  readonly #clock: RecipeClock;
  readonly #unlisten: () => void;
  readonly #startMs: number;
  #timer: unknown;

  /** A call without a time of its own waits for an answer as long as a session lives. */
  constructor(call: Call, { clock, ttlMs }: Sessions) {
    const { signal, timeoutMs = Infinity } = call.rest();
    this.timeoutMs = timeoutMs;
    this.#clock = clock;
    this.#startMs = clock.now();
    this.#unlisten =
      signal === undefined ? () => undefined : onceAborted(signal, () => this.#abort.abort(signal.reason));
    let steps = 0;
    // Counted and not measured: a process that was stopped has not listened in the meantime.
    const step = () => ++steps < silentSteps || this.#end('silent');
    this.#timer = startTimer(clock, step, (timeoutMs === Infinity ? ttlMs : timeoutMs) / silentSteps);
  }

  get signal(): AbortSignal {
    return this.#abort.signal;
  }

  /** The cluster is there: what is left of the time is for those before. */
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
