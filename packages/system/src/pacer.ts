import { monotonicNow, setImmediate } from './system-timers.js';

/** How long work may start in one event-loop iteration. */
const sliceMs = 10;
/** The most waiters that continue in one iteration. */
const releasesMax = 1_024;

/** Spreads work over event-loop iterations, in the order of arrival. */
export class Pacer {
  readonly #waiting: (() => void)[] = [];
  #startedMs: number | undefined;

  /** Returns undefined if the caller may continue at once. */
  turn(): Promise<void> | undefined {
    if (this.#waiting.length === 0 && this.#hasTime()) return undefined;
    return new Promise((resolve) => this.#waiting.push(resolve));
  }

  #hasTime(): boolean {
    if (this.#startedMs === undefined) setImmediate(() => this.#endSlice());
    const nowMs = monotonicNow();
    return nowMs - (this.#startedMs ??= nowMs) < sliceMs;
  }

  #endSlice(): void {
    this.#startedMs = undefined;
    // Promise callbacks run between immediates, so each release sees the time that the previous one has used.
    for (let left = Math.min(this.#waiting.length, releasesMax); left > 0; left--)
      setImmediate(() => {
        if (this.#hasTime()) this.#waiting.shift()?.();
      });
  }
}
