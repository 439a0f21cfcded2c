import { monitorEventLoopDelay, type IntervalHistogram } from 'node:perf_hooks';

/** The longest event-loop delay. Sampling wakes the process, which costs CPU time, so it is off until `start`. */
export class StallSampler {
  #running: { readonly delays: IntervalHistogram; readonly everyMs: number } | undefined;
  #longestMs: number | undefined;

  /** A stall can be underestimated by up to `everyMs`. */
  start(everyMs: number): void {
    this.stop();
    this.#running = { delays: monitorEventLoopDelay({ resolution: everyMs }), everyMs };
    this.#running.delays.enable();
  }

  stop(): void {
    this.#collect();
    this.#running?.delays.disable();
    this.#running = undefined;
  }

  /** @returns the longest stall since the last call, or undefined if nothing was sampled */
  take(): number | undefined {
    this.#collect();
    const longestMs = this.#longestMs;
    this.#longestMs = undefined;
    return longestMs;
  }

  #collect(): void {
    if (this.#running === undefined) return;
    const { delays, everyMs } = this.#running;
    this.#longestMs = Math.max(this.#longestMs ?? 0, delays.max / 1e6 - everyMs);
    delays.reset();
  }
}
