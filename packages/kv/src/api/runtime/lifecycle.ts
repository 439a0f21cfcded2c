import { CoterieError, invalid } from '@coterie/errors';
import { kindOf } from '../options/arguments.js';
import { drainInSlices, onceAborted } from './abort-listeners.js';

/** Something that ends when the store closes. */
export interface CloseListener {
  storeClosed(): void;
}

/**
 * When a closing store ends a task of a recipe. The tasks of one phase end together.
 *
 * - `work` finishes or is handed back. It ends after the handlers that were registered later, which may use it, and
 *   before the earlier ones, which may close what it uses.
 * - `services` are called together with the work. That may use them, so they can wait for `ending.work`.
 * - `sessions` then refuse new locks, and wait for the last holders.
 * - `resources`, such as caches, serve until then. Only this phase waits long for the store, which may have no quorum.
 *   So it also awaits the overdue writes with which the work has released what it held.
 */
export type ClosePhase = 'work' | 'services' | 'sessions' | 'resources';

interface Handler {
  readonly fn: () => unknown;
  readonly order: number;
}

/**
 * The open or closed state of a store. Its owner controls it, and its views check it.
 *
 * Closing has two steps. `runHandlers` runs while calls are still served. After `close`, calls are refused and watches
 * end.
 */
export class KvLifecycle {
  readonly #handlers: Handler[] = [];
  readonly #tasks = new Set<Handler & { readonly phase: ClosePhase }>();
  #registered = 0;
  readonly #lastly = new Set<(signal: AbortSignal | undefined) => Promise<void>>();
  readonly #running = new Set<CloseListener>();
  readonly #closing = new AbortController();
  /** Aborts before the first handler runs. */
  readonly closing: AbortSignal = this.#closing.signal;
  /** Set by a peer. Aborts with the error once that has failed or was removed. Its handle stays open until `close`. */
  failed?: AbortSignal;
  /** The time that `runHandlers` gets, if its caller has set a limit. */
  timeoutMs?: number;
  /** Set while tasks end, and not a handler. They were registered after the position `after`. */
  ending?: { readonly after: number; readonly work: Promise<unknown> } | undefined;
  /** The position of the latest handler or task. */
  readonly position: () => number = () => this.#registered;
  #closed = false;

  get closed(): boolean {
    return this.#closed;
  }

  /** @throws CoterieError ERR_CLOSED */
  assertOpen(): void {
    if (this.#closed) throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
  }

  /** Registers a handler. One that is added while handlers run also runs. */
  onClose(fn: () => unknown): Disposable {
    if (typeof fn !== 'function') throw invalid('fn', `must be a function, not ${kindOf(fn)}`);
    this.assertOpen();
    const handler = { fn, order: ++this.#registered };
    this.#handlers.push(handler);
    return {
      [Symbol.dispose]: () => {
        const at = this.#handlers.indexOf(handler);
        if (at >= 0) this.#handlers.splice(at, 1);
      },
    };
  }

  /** Registers a task of a recipe. */
  enlist(phase: ClosePhase, fn: () => unknown): Disposable {
    this.assertOpen();
    const task = { fn, phase, order: ++this.#registered };
    this.#tasks.add(task);
    return { [Symbol.dispose]: () => void this.#tasks.delete(task) };
  }

  /**
   * Runs the handlers one by one, newest first, because later objects may depend on earlier ones. The tasks run in
   * their phases.
   *
   * @param onError receives a handler's error; the other handlers still run
   * @param signal stops waiting for the current handler, and calls the remaining ones without waiting
   */
  async runHandlers(onError: (error: unknown) => void, signal?: AbortSignal): Promise<void> {
    this.#closing.abort();
    const left = (): number => this.#handlers.length + this.#tasks.size;
    const runNext = (until?: AbortSignal): Promise<unknown> =>
      this.#runNext(({ fn }) => runHandler(fn, onError, until));
    while (signal?.aborted !== true && left() > 0) await runNext(signal);
    if (signal?.aborted === true) {
      // They may hold ports or timers. The count is fixed, because a handler can add another one.
      for (let steps = left(); steps > 0; steps--) void runNext();
      return;
    }
    for (const fn of this.#lastly) await runHandler(() => fn(signal), onError, signal);
  }

  #runNext(run: (handler: Handler) => Promise<void>): Promise<unknown> {
    const after = this.#handlers.at(-1)?.order ?? 0;
    const end = (phase: ClosePhase): Promise<void>[] => {
      const due = [...this.#tasks].filter((task) => task.phase === phase && task.order > after);
      for (const task of due) this.#tasks.delete(task);
      return due.reverse().map(run);
    };
    let running = end('work');
    this.ending = { after, work: Promise.all(running) };
    running = [...running, ...end('services')];
    for (const phase of ['sessions', 'resources'] as const)
      if (after === 0 && running.length === 0) running = end(phase);
    if (running.length > 0) return Promise.all(running);
    this.ending = undefined;
    return Promise.all(this.#handlers.splice(-1).map(run));
  }

  /** Registers a function that runs after all handlers, while calls are still served. Idempotent. */
  lastly(fn: (signal: AbortSignal | undefined) => Promise<void>): void {
    this.#lastly.add(fn);
  }

  /** Refuses further calls, and ends watches, iterators and leases. Idempotent. */
  close(): void {
    if (this.#closed) return;
    this.#closed = true;
    this.#handlers.length = 0;
    this.#tasks.clear();
    this.#lastly.clear();
    // A watch that is notified in a later slice refuses its next call meanwhile.
    drainInSlices(this.#running, (running) => running.storeClosed());
  }

  /** Notifies the listener when the store closes, unless `leave` is called first. */
  enter(running: CloseListener): void {
    this.#running.add(running);
  }

  leave(running: CloseListener): void {
    this.#running.delete(running);
  }
}

/** Waits until the handler has ended or the signal fires. */
async function runHandler(fn: () => unknown, onError: (error: unknown) => void, signal?: AbortSignal): Promise<void> {
  let unlisten: (() => void) | undefined;
  const done = new Promise((resolve) => resolve(fn())).catch(onError);
  if (signal?.aborted === true) return;
  await Promise.race([
    done,
    new Promise<void>((resolve) => (unlisten = signal && onceAborted(signal, resolve))),
  ]).finally(unlisten);
}
