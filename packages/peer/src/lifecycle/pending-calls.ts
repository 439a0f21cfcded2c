import type { CallControl } from '@coterie/kv';
import type { Deadlines } from '@coterie/session';

interface Waiter<T> {
  resolve(value: T): void;
  reject(error: Error): void;
}

/** Calls that wait for a value, each until its own deadline or signal. */
export class PendingCalls<T> {
  readonly #deadlines: Deadlines;
  readonly #waiters = new Set<Waiter<T>>();

  constructor(deadlines: Deadlines) {
    this.#deadlines = deadlines;
  }

  /** @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, or what `fail` is given */
  wait(what: string, control: CallControl, timeoutMs: number): Promise<T> {
    return this.#deadlines.run<T>(what, control, timeoutMs, (resolve, reject) => {
      const waiter: Waiter<T> = { resolve, reject };
      this.#waiters.add(waiter);
      return () => this.#waiters.delete(waiter);
    });
  }

  admit(value: T): void {
    for (const waiter of this.#waiters) waiter.resolve(value);
    this.#waiters.clear();
  }

  fail(error: Error): void {
    for (const waiter of this.#waiters) waiter.reject(error);
    this.#waiters.clear();
  }
}
