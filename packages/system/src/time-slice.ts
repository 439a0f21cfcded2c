import { systemTurns } from './system-ports.js';
import { monotonicNow } from './system-timers.js';

/** Below the 5 ms budget of an event-loop iteration, because the current step still has to finish. */
export const sliceMs = 4;

/** The time for which a loop may run before it yields to the event loop. It starts when it is created. */
export class TimeSlice {
  readonly #clock: { now(): number };
  readonly #turns: { defer(fn: () => void): void };
  #endMs: number;

  constructor(clock: { now(): number }, turns: { defer(fn: () => void): void }) {
    this.#clock = clock;
    this.#turns = turns;
    this.#endMs = clock.now() + sliceMs;
  }

  /** A slice of real time, for code that the simulator never runs. */
  static system(): TimeSlice {
    return new TimeSlice({ now: monotonicNow }, systemTurns);
  }

  get isOver(): boolean {
    return this.#clock.now() >= this.#endMs;
  }

  /** Yields to the event loop, and starts the next slice. */
  async rest(): Promise<void> {
    await new Promise<void>((resolve) => this.#turns.defer(resolve));
    this.#endMs = this.#clock.now() + sliceMs;
  }
}
