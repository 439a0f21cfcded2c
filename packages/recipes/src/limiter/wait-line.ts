import type { AnyKv } from '@coterie/kv';
import { inRootContext } from '@coterie/system';
import type { Call } from '../kernel/call.js';
import { closedError } from '../kernel/errors.js';
import { forCalls } from '../kernel/system-clock.js';
import { TaskScope } from '../kernel/task-scope.js';
import { sleep } from '../kernel/waiting.js';
import type { TakeResult } from './key-limiter.js';
import type { LimiterSettings } from './limiter-options.js';

interface Waiter {
  readonly cost: number;
  readonly resolve: (result: TakeResult) => void;
  readonly reject: (error: unknown) => void;
}

/**
 * The calls of `wait` for one key in one process, in call order. Only those at the front take permits, as many as
 * the last take has left. If all of them retried at each refill, their work would grow quadratically.
 */
export class WaitLine {
  readonly #settings: LimiterSettings;
  readonly #take: (cost: number) => Promise<TakeResult>;
  readonly #waiters = new Set<Waiter>();
  readonly #scope = new TaskScope(() => this.#rejectAll(closedError('the store')));
  #wake: AbortController | undefined;

  /**
   * @param emptied is called once the last waiter has left, which ends the line
   * @throws CoterieError ERR_CLOSED
   */
  constructor(kv: AnyKv, settings: LimiterSettings, take: (cost: number) => Promise<TakeResult>, emptied: () => void) {
    this.#settings = settings;
    this.#take = take;
    this.#scope.closeWith(kv, 'resources');
    void inRootContext(() => this.#serve(emptied));
  }

  async join(cost: number, call: Call): Promise<TakeResult> {
    if (this.#scope.closed) throw closedError('the store');
    let waiter!: Waiter;
    try {
      return await call.wait(new Promise((resolve, reject) => this.#waiters.add((waiter = { cost, resolve, reject }))));
    } finally {
      // The pause was for this waiter's cost.
      if (this.#front(0)[0] === waiter) this.#wake?.abort();
      this.#waiters.delete(waiter);
    }
  }

  async #serve(emptied: () => void): Promise<void> {
    const { clock, burst } = this.#settings;
    // Calls of one synchronous run share the first commit.
    await Promise.resolve();
    for (let permits = burst; this.#waiters.size > 0;) {
      const wake = (this.#wake = new AbortController());
      try {
        const results = await Promise.all(this.#front(permits).map((waiter) => this.#takeFor(waiter)));
        const denied = results.find(({ ok }) => !ok);
        permits = denied === undefined ? results.at(-1)!.remaining : 0;
        if (denied !== undefined) await sleep(denied.retryAfterMs, forCalls(clock), wake.signal);
      } catch (error) {
        this.#rejectAll(error);
      }
    }
    this.#scope.detach();
    emptied();
  }

  /** The first waiter, and the next ones as far as the permits suffice. */
  #front(permits: number): Waiter[] {
    const front = [];
    let left = permits;
    for (const waiter of this.#waiters) {
      left -= waiter.cost;
      if (left < 0 && front.length > 0) break;
      front.push(waiter);
    }
    return front;
  }

  async #takeFor(waiter: Waiter): Promise<TakeResult> {
    const result = await this.#take(waiter.cost);
    if (result.ok && this.#waiters.delete(waiter)) waiter.resolve(result);
    return result;
  }

  #rejectAll(error: unknown): void {
    for (const { reject } of this.#waiters) reject(error);
    this.#waiters.clear();
    this.#wake?.abort();
  }
}
