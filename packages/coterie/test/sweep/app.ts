import { getEventListeners } from 'node:events';
import { CoterieError } from '@coterie/errors';
import { KvHandle, placeOf, type KvClock, type KvEngine, type KvLifecycle } from '@coterie/kv';
import type { VirtualTime } from '@coterie/raft/testing';
import { FaultyConnection, requestTimeoutMs } from './faulty-engine.js';

export const ttlMs = 2_000;
export const session = { ttlMs };
const storeCloseMs = 5_000;
/** Without a cluster, a recipe's `close()` may wait for its lease to end, and for a few requests. */
const recipeCloseMs = ttlMs + 3 * requestTimeoutMs;

/** A run begins 500 ms before 03:00 UTC. */
const epochMs = Date.UTC(2030, 0, 1, 3) - 500;

export function virtualClock(
  time: VirtualTime,
  timers = new Set<unknown>(),
  minMs = 1,
  wallNow = () => epochMs + time.now,
): KvClock {
  const clock: KvClock = {
    now: () => time.now,
    wallNow,
    setInterval(fn, ms) {
      const timer = { ms };
      const fire = () => {
        if (!timers.has(timer)) return;
        time.schedule(Math.max(minMs, ms), fire);
        fn();
      };
      timers.add(timer);
      time.schedule(Math.max(minMs, ms), fire);
      return timer;
    },
    clearInterval: (timer) => void timers.delete(timer),
  };
  return { ...clock, forCalls: clock };
}

/** One process of an application. It has a logger only on its store. */
export class App {
  readonly kv: KvHandle;
  readonly connection: FaultyConnection;
  readonly logged: string[] = [];
  /** The errors that calls have reported to the application. */
  readonly errors: CoterieError[] = [];
  /** Whether it has begun to close its recipes or its store. */
  isClosing = false;
  /** The error of its system clock. */
  clockOffsetMs = 0;
  readonly wallNow = () => epochMs + this.time.now + this.clockOffsetMs;
  readonly #stop = new AbortController();
  /** Aborts when the application closes its recipes. */
  readonly signal = this.#stop.signal;
  readonly #recipes: { close(): unknown }[] = [];
  readonly #open = { timers: new Set<unknown>(), promises: new Set<unknown>(), 'close hooks': new Set<unknown>() };

  constructor(
    readonly name: string,
    store: KvEngine,
    readonly time: VirtualTime,
    readonly fail: (problem: unknown) => void,
    closeTimeoutMs = storeCloseMs,
  ) {
    const clock = virtualClock(time, this.#open.timers, 1, this.wallNow);
    const log = (fields: object, message?: string) => void this.logged.push(`${message} ${JSON.stringify(fields)}`);
    this.connection = new FaultyConnection(store, time);
    this.kv = new KvHandle(this.connection.engine, {
      ...{ clock, recipeClock: clock, scheduler: { defer: (fn) => time.schedule(0, fn) }, random: () => 0.5 },
      ...{ member: name, limits: {}, closeTimeoutMs, keepAlive: () => undefined },
      logger: { debug: log, info: log, warn: log, error: log },
      onHandlerError: (error) => this.#rejected(error),
      closeEngine: () => this.connection.close(),
    });
    this.#countHooks(Reflect.get(this.kv, 'lifecycle') as KvLifecycle);
  }

  /** The call must settle by the end of the run. It may fail with a `CoterieError`, and then returns undefined. */
  async try<T>(call: () => T | PromiseLike<T>): Promise<T | undefined> {
    const token = {};
    this.#open.promises.add(token);
    try {
      return await call();
    } catch (error) {
      this.#rejected(error);
      return undefined;
    } finally {
      this.#open.promises.delete(token);
    }
  }

  /** Repeats a call until it succeeds, or the application closes. */
  async persist<T>(call: () => T | PromiseLike<T>): Promise<T | undefined> {
    while (!this.isClosing) {
      const result = await this.try(async () => [await call()]);
      if (result !== undefined) return result[0];
      await new Promise<void>((resolve) => this.time.schedule(500, resolve));
    }
    return undefined;
  }

  /** Creates a recipe, which {@link closeRecipes} closes. */
  async open<T extends { close(): unknown }>(create: () => T | PromiseLike<T>): Promise<T | undefined> {
    const recipe = await this.persist(create);
    if (recipe !== undefined) this.#recipes.push(recipe);
    if (this.signal.aborted) await this.closeRecipes();
    return recipe;
  }

  /** Reads an iterator in the background. */
  consume<T>(items: () => AsyncIterable<T>, onItem: (item: T) => unknown): void {
    void this.persist(async () => {
      for await (const item of items()) await onItem(item);
    });
  }

  /** Newest first, as `await using` does. */
  async closeRecipes(): Promise<void> {
    this.isClosing = true;
    this.#stop.abort();
    for (const recipe of this.#recipes.splice(0).reverse()) await this.#close(recipe, recipeCloseMs);
  }

  /** @param isHealthy with a cluster, and work that obeys its signals, closing must not run into its deadline */
  closeStore(isHealthy: boolean): Promise<void> {
    this.isClosing = true;
    return this.#close(this.kv, isHealthy ? storeCloseMs / 2 - 1 : storeCloseMs);
  }

  get leaks(): string[] {
    const listeners = [this.signal, placeOf(this.kv).closing!].flatMap((each) => getEventListeners(each, 'abort'));
    const open = { ...this.#open, watches: this.connection.watches, listeners: new Set(listeners) };
    return Object.entries(open).flatMap(([what, { size }]) => (size === 0 ? [] : `${this.name} has ${what} left`));
  }

  async #close(closable: { close(): unknown }, withinMs: number): Promise<void> {
    let isClosed = false;
    this.time.schedule(withinMs, () => isClosed || this.fail(`${closable.constructor.name} missed its close deadline`));
    await this.try(() => closable.close());
    isClosed = true;
  }

  #rejected(error: unknown): void {
    if (error instanceof CoterieError && error.code !== 'ERR_INVALID_ARGUMENT') this.errors.push(error);
    else this.fail(error);
  }

  #countHooks(lifecycle: KvLifecycle): void {
    const hooks = this.#open['close hooks'];
    lifecycle.enter({ storeClosed: () => hooks.clear() });
    for (const method of ['onClose', 'enlist']) {
      const register = Reflect.get(lifecycle, method) as (...args: unknown[]) => Disposable;
      Reflect.set(lifecycle, method, (...args: unknown[]) => {
        const hook = register.apply(lifecycle, args);
        hooks.add(hook);
        return { [Symbol.dispose]: () => hooks.delete(hook) && hook[Symbol.dispose]() };
      });
    }
  }
}
