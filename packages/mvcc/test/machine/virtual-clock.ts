import type { Clock, TurnScheduler } from '@coterie/raft';

/** A clock that only the test advances. */
export class VirtualClock implements Clock {
  #now = 0;
  readonly #timers = new Map<object, { readonly fn: () => void; readonly ms: number; next: number }>();

  get timers(): number {
    return this.#timers.size;
  }

  now(): number {
    return this.#now;
  }

  setInterval(fn: () => void, ms: number): unknown {
    const handle = {};
    this.#timers.set(handle, { fn, ms, next: this.#now + ms });
    return handle;
  }

  clearInterval(handle: unknown): void {
    this.#timers.delete(handle as object);
  }

  /** Lets time pass; a timer that is due several times fires once, as after a stall. */
  advance(ms: number): void {
    this.#now += ms;
    for (const timer of [...this.#timers.values()]) {
      if (timer.next > this.#now) continue;
      timer.next = this.#now + timer.ms;
      timer.fn();
    }
  }
}

/** Runs what was deferred when told to. */
export class ManualScheduler implements TurnScheduler {
  #due: (() => void)[] = [];

  get idle(): boolean {
    return this.#due.length === 0;
  }

  defer(fn: () => void): void {
    this.#due.push(fn);
  }

  run(): void {
    const due = this.#due;
    this.#due = [];
    for (const fn of due) fn();
  }
}

/** Lets all pending promise callbacks run. */
export async function settle(): Promise<void> {
  for (let at = 0; at < 30; at++) await Promise.resolve();
}
