import { checkFunction } from '../../kernel/arguments.js';
import { startIdleTimer, type Background } from '../../kernel/background.js';
import { ofHandler, report, warn } from '../../kernel/report.js';

/**
 * When a listener's call has run for this long, the calls that wait for it start as one. In turns, their waits
 * would add up. Side by side, an older one could end last.
 */
const turnMsMax = 10_000;
/** The most calls that wait for one listener. Beyond that, the oldest are merged. */
const waitingMax = 1_000;

/** Gives the call that replaces those from `oldest` to `newest`, or none if they cancel each other out. */
export type Merge<A> = (oldest: A, newest: A) => [A] | [];

interface Entry<A extends readonly unknown[]> {
  readonly fn: (...args: A) => unknown;
  readonly waiting: A[];
  /** Set while a call has not settled. It ends that call's turn. */
  endTurn?: (() => void) | undefined;
}

/**
 * Callbacks of the application. One that throws or rejects is logged, is not retried, and does not affect the others.
 * The calls of an async one take turns, or it could end on an older value.
 */
export class Listeners<A extends readonly unknown[]> {
  /** Wrapped, so that one function can be added twice. */
  readonly #entries = new Set<Entry<A>>();
  readonly #background: Background;
  readonly #description: string;
  readonly #merge: Merge<A>;

  constructor(background: Background, description: string, merge: Merge<A> = (_oldest, newest) => [newest]) {
    this.#background = background;
    this.#description = description;
    this.#merge = merge;
  }

  get size(): number {
    return this.#entries.size;
  }

  /** @returns the function that removes it @throws CoterieError ERR_INVALID_ARGUMENT */
  add(fn: (...args: A) => unknown): () => void {
    checkFunction(fn);
    const entry: Entry<A> = { fn, waiting: [] };
    this.#entries.add(entry);
    return () => {
      if (this.#entries.delete(entry)) entry.endTurn?.();
    };
  }

  /** Captures the present listeners. The returned function calls those that were not removed meanwhile. */
  prepare(...args: A): () => void {
    const entries = [...this.#entries];
    return () => {
      for (const entry of entries) {
        if (entry.waiting.push(args) > waitingMax) this.#mergeOldest(entry.waiting, 2);
        this.#callNext(entry);
      }
    };
  }

  clear(): void {
    for (const entry of this.#entries) if (this.#entries.delete(entry)) entry.endTurn?.();
  }

  #mergeOldest(waiting: A[], count: number): void {
    waiting.splice(0, count, ...this.#merge(waiting[0]!, waiting[count - 1]!));
  }

  #callNext(entry: Entry<A>): void {
    const [{ fn, waiting }, { clock, logger }] = [entry, this.#background];
    const failed = (error: unknown): void => report(logger, `${this.#description} failed`, error, ofHandler);
    while (entry.endTurn === undefined && waiting.length > 0 && this.#entries.has(entry)) {
      try {
        const result = fn(...waiting.shift()!) as PromiseLike<unknown> | undefined;
        if (typeof result?.then !== 'function') continue;
        const settled = Promise.resolve(result).catch(failed);
        const endTurn = (): void => {
          if (entry.endTurn !== endTurn) return;
          clock.clearInterval(timer);
          entry.endTurn = undefined;
          this.#callNext(entry);
        };
        const overdue = (): void => {
          if (waiting.length > 1) this.#mergeOldest(waiting, waiting.length);
          if (waiting.length > 0)
            warn(logger, { turnMsMax }, `${this.#description} is called again before it has ended`);
          endTurn();
        };
        const timer = startIdleTimer(clock, overdue, turnMsMax);
        entry.endTurn = endTurn;
        void settled.then(() => endTurn());
      } catch (error) {
        failed(error);
      }
    }
  }
}

/** A registered listener. */
export interface ConfigSubscription extends Disposable {
  /** Removes the listener. The same as disposing it. */
  close(): void;
}

/** The handle for a function that removes a listener. */
export const subscriptionOf = (close: () => void): ConfigSubscription => ({ close, [Symbol.dispose]: close });
