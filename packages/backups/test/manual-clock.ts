/** A clock whose timers fire only when the test says so. */
export class ManualClock {
  readonly #timers = new Set<{ fn: () => void; ms: number; dueMs: number }>();
  #nowMs = 0;

  now(): number {
    return this.#nowMs;
  }

  setInterval(fn: () => void, ms: number): unknown {
    const timer = { fn, ms, dueMs: this.#nowMs + ms };
    this.#timers.add(timer);
    return timer;
  }

  clearInterval(timer: unknown): void {
    this.#timers.delete(timer as never);
  }

  hasTimerOf(msMin: number): boolean {
    return [...this.#timers].some(({ ms }) => ms >= msMin);
  }

  advance(ms: number): void {
    this.#nowMs += ms;
    for (const timer of [...this.#timers])
      for (; this.#timers.has(timer) && timer.dueMs <= this.#nowMs; timer.dueMs += timer.ms) timer.fn();
  }
}
