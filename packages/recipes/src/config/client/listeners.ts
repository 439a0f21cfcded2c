import type { Logger } from '@coterie/kv';
import { checkFunction } from '../../kernel/arguments.js';
import { report } from '../../kernel/report.js';

/**
 * Callbacks of the application. One that throws or rejects is logged, is not retried, and does not affect the others.
 */
export class Listeners<A extends readonly unknown[]> {
  /** Wrapped, so that one function can be added twice. */
  readonly #entries = new Set<{ readonly fn: (...args: A) => unknown }>();
  readonly #failed: (error: unknown) => void;

  constructor(logger: Logger, description: string) {
    this.#failed = (error) => report(logger, `${description} failed`, error);
  }

  get size(): number {
    return this.#entries.size;
  }

  /** @returns the function that removes it @throws CoterieError ERR_INVALID_ARGUMENT */
  add(fn: (...args: A) => unknown): () => void {
    checkFunction(fn);
    const entry = { fn };
    this.#entries.add(entry);
    return () => void this.#entries.delete(entry);
  }

  /** Captures the present listeners. The returned function calls those that were not removed meanwhile. */
  prepare(...args: A): () => void {
    const entries = [...this.#entries];
    return () => {
      for (const entry of entries) {
        if (!this.#entries.has(entry)) continue;
        const { fn } = entry;
        try {
          const result = fn(...args);
          if (result !== undefined) Promise.resolve(result).catch(this.#failed);
        } catch (error) {
          this.#failed(error);
        }
      }
    };
  }

  clear(): void {
    this.#entries.clear();
  }
}

/** A registered listener. */
export interface ConfigSubscription extends Disposable {
  /** Removes the listener. The same as disposing it. */
  close(): void;
}

/** The handle for a function that removes a listener. */
export const subscriptionOf = (close: () => void): ConfigSubscription => ({ close, [Symbol.dispose]: close });
