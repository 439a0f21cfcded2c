import { sliceMs } from '../../channels/hub-turns.js';
import { afterMicrotasks, type KvClock } from '../runtime/system-time.js';

/** A slice has between 16 and 256 calls, so a wrong measurement can neither stop delivery nor free it of all limits. */
const callMs = { min: sliceMs / 256, max: sliceMs / 16 } as const;
/** Added to each measurement. After n cheap calls a slice has at most 4n, because the next ones may be expensive. */
const marginMs = sliceMs / 4;
/** An older measurement belongs to another burst, which may have had other listeners. */
const validMs = 1_000;

/**
 * Estimates the work that listeners do after an `await`. It runs before the event loop does, but only once the slice is
 * over. So each batch of calls is timed afterwards, and the next batch is taken to cost the same per call.
 */
export class DeferredWork {
  readonly #clock: Pick<KvClock, 'now'>;
  #callMs: number = callMs.max;
  /** The calls whose microtasks have not ended yet. */
  #calls = 0;
  #untakenMs = 0;
  #measuredAtMs = 0;

  constructor(clock: Pick<KvClock, 'now'>) {
    this.#clock = clock;
  }

  /** Call it before the listener, so that the measurement starts ahead of the listener's microtasks. */
  addCall(): void {
    if (this.#calls++ === 0) {
      if (this.#clock.now() - this.#measuredAtMs > validMs) this.#callMs = callMs.max;
      void Promise.resolve().then(this.#measure);
    }
    this.#untakenMs += this.#callMs;
  }

  /** The estimate for the calls since the last `takeMs`. */
  takeMs(): number {
    const ms = this.#untakenMs;
    this.#untakenMs = 0;
    return ms;
  }

  readonly #measure = (): void => {
    const startMs = this.#clock.now();
    afterMicrotasks(() => {
      this.#measuredAtMs = this.#clock.now();
      const perCallMs = (this.#measuredAtMs - startMs + marginMs) / this.#calls;
      this.#callMs = Math.min(callMs.max, Math.max(callMs.min, perCallMs));
      this.#calls = 0;
    });
  };
}
