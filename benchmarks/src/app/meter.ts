import { setTimeout as sleep } from 'node:timers/promises';
import type { ServerCounts, ShopServers } from './shop-servers.js';
import type { Visitors } from './visitors.js';

/** What one system did under one load. The costs include the jobs that its requests left in the queue. */
export interface Usage {
  readonly requests: number;
  readonly latenciesMs: readonly number[];
  readonly cpuUs: number | undefined;
  readonly commits: number | undefined;
}

interface Metered {
  readonly servers: Pick<ShopServers, 'count'>;
  readonly visitors: Visitors;
}

const difference = (now: number | undefined, before: number | undefined): number | undefined =>
  now === undefined || before === undefined ? undefined : now - before;

/** Turns the running totals of a shop into its usage between two readings. */
export class Meter {
  readonly #shop: Metered;
  readonly #signal: AbortSignal;
  readonly #drainMsMax: number;
  #counts: ServerCounts | undefined;
  #requests = 0;
  /** Later readings do not wait for these jobs again. */
  #jobsMissing = 0;

  constructor(shop: Metered, signal: AbortSignal, drainMsMax = 30_000) {
    this.#shop = shop;
    this.#signal = signal;
    this.#drainMsMax = drainMsMax;
  }

  /** Waits for the accepted jobs first. */
  async read(): Promise<Usage> {
    const { visitors } = this.#shop;
    const counts = await this.#drain();
    const usage = {
      requests: visitors.succeeded - this.#requests,
      latenciesMs: visitors.takeLatenciesMs(),
      cpuUs: difference(counts.cpuUs, this.#counts?.cpuUs),
      commits: difference(counts.commitIndex, this.#counts?.commitIndex),
    };
    this.#counts = counts;
    this.#requests = visitors.succeeded;
    return usage;
  }

  /** All failures until the last reading, by cause. */
  failures(): Record<string, number> {
    const { failures, jobsAccepted } = this.#shop.visitors;
    const surplus = this.#counts!.jobsRun - jobsAccepted;
    if (surplus === 0) return failures;
    return { ...failures, [surplus < 0 ? 'job never ran' : 'job ran again']: Math.abs(surplus) };
  }

  async #drain(): Promise<ServerCounts> {
    const { servers, visitors } = this.#shop;
    const endMs = performance.now() + this.#drainMsMax;
    for (;;) {
      const counts = await servers.count();
      const missing = visitors.jobsAccepted - counts.jobsRun;
      if (missing <= this.#jobsMissing || performance.now() > endMs) {
        this.#jobsMissing = Math.max(0, missing);
        return counts;
      }
      await sleep(20, undefined, { signal: this.#signal });
    }
  }
}
