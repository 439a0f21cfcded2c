import { AsyncLocalStorage } from 'node:async_hooks';
import { setTimeout } from '@coterie/system';

/** Enabling the storage again costs more than a short wait between two runs. */
const idleMs = 20;

/**
 * An `AsyncLocalStorage` that is enabled only while a function runs in it. Before Node.js 24, an enabled one makes
 * every `await` of the application several times slower.
 */
export class TransientContext<T> {
  readonly #storage = new AsyncLocalStorage<T>();
  #running = 0;
  #timer: NodeJS.Timeout | undefined;

  /** A task that has outlived its function may no longer see the value. */
  get value(): T | undefined {
    return this.#storage.getStore();
  }

  async run<R>(value: T, fn: () => R | PromiseLike<R>): Promise<R> {
    this.#running++;
    try {
      return await this.#storage.run(value, async () => fn());
    } finally {
      if (--this.#running === 0) this.#timer = this.#timer?.refresh() ?? setTimeout(this.#disable, idleMs).unref();
    }
  }

  readonly #disable = (): void => {
    if (this.#running === 0) this.#storage.disable();
  };
}
