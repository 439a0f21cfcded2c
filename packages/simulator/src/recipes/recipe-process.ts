import { CoterieError } from '@coterie/errors';
import { createKv, guardedLogger, KvLifecycle, type CreateKvOptions, type Kv, type KvEngine } from '@coterie/kv';
import { ModelEngine } from '@coterie/mvcc/testing';
import type { SeededRandom } from '@coterie/raft/testing';
import {
  createBarriers,
  createCache,
  createCron,
  createElections,
  createLocks,
  createRegistry,
  createSingletons,
  type Barriers,
  type Cron,
  type Elections,
  type Locks,
  type RecipeClock,
  type Registry,
  type Singletons,
} from '@coterie/recipes';
import type { ClientHost } from '../clients/client-host.js';
import { epochMs } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';

const closeTimeoutMs = 10_000;

/** An application that uses recipes, in one process of a simulated cluster. */
export class RecipeProcess {
  readonly member: ClientHost;
  readonly kv: Kv;
  readonly ttlMs: number;
  readonly clock: RecipeClock;
  readonly locks: Locks<Kv>;
  readonly elections: Elections<Kv>;
  readonly barriers: Barriers;
  readonly cron: Cron<Kv>;
  readonly singletons: Singletons<Kv>;
  readonly registry: Registry;
  readonly #world: SimWorld;
  readonly #lifecycle = new KvLifecycle();
  readonly #timers = new Set<unknown>();
  #closing = false;

  constructor(
    world: SimWorld,
    member: ClientHost,
    engine: KvEngine,
    ttlMs: number,
    random: SeededRandom,
    trackLeases?: CreateKvOptions['trackLeases'],
  ) {
    this.#world = world;
    this.member = member;
    this.ttlMs = ttlMs;
    const { process } = member;
    const clock: Required<Omit<RecipeClock, 'forCalls' | 'waitFor'>> = {
      now: () => process.clock.now(),
      // Set by others: it goes on while the machine sleeps.
      wallNow: () => epochMs + process.wallOffsetMs + world.time.now,
      setInterval: (fn, ms) => {
        const handle = process.clock.setInterval(fn, ms);
        this.#timers.add(handle);
        return handle;
      },
      clearInterval: (handle) => {
        process.clock.clearInterval(handle);
        this.#timers.delete(handle);
      },
    };
    this.clock = clock;
    this.kv = createKv(engine, {
      ...{ clock, lifecycle: this.#lifecycle, scheduler: process.turns, member: member.name },
      random: () => random.next(),
      trackLeases,
    });
    this.locks = createLocks(this.kv, { ttlMs, clock });
    this.elections = createElections(this.kv, { ttlMs, clock });
    this.barriers = createBarriers(this.kv, { ttlMs, clock });
    // Scheduling one job twice is deliberate here, and would emit a process warning without a logger.
    this.cron = createCron(this.kv, { ttlMs, clock, logger: guardedLogger(undefined) });
    this.singletons = createSingletons(this.kv, { ttlMs, clock });
    this.registry = createRegistry(this.kv, { ttlMs, clock });
  }

  /** It is about to end, or has: what is asked of it is refused. */
  get closing(): boolean {
    return this.#closing;
  }

  /** How many timers run for it. */
  get timers(): number {
    return this.#timers.size;
  }

  /** What the process has applied, as far as that can be said. */
  get revision(): number {
    return this.member.applied?.revision ?? Infinity;
  }

  /** Rests, and longer where the process stands still meanwhile. */
  rest(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#world.time.schedule(ms, () => this.member.process.run(resolve));
    });
  }

  /**
   * Holds the event loop: time passes, and timers and messages wait. Whoever waits for this goes on first, as the line
   * behind a long computation does.
   */
  block(ms: number): Promise<void> {
    const { process } = this.member;
    return new Promise((resolve) => {
      process.pause('leap');
      this.#world.time.schedule(ms, () => {
        process.resume();
        process.run(resolve);
      });
    });
  }

  /** As a store closes: what stands on it first, then what it keeps alive; it does not wait for ever for that. */
  async close(): Promise<void> {
    this.#closing = true;
    const closeTimeout = new AbortController();
    void this.rest(closeTimeoutMs).then(() => closeTimeout.abort());
    await this.#lifecycle.runHandlers((error) => {
      if (!(error instanceof CoterieError)) this.#world.report(`recipes: closing failed: ${String(error)}`);
    }, closeTimeout.signal);
    this.#lifecycle.close();
  }
}

/**
 * Loads what recipes load when it is first needed. That takes turns of the real event loop, for which a simulated world
 * does not wait.
 */
export async function loadRecipes(): Promise<void> {
  const refused = createCron(createKv(new ModelEngine())).schedule('none', 'never', () => undefined);
  await refused.catch(() => undefined);
  await using cache = createCache(createKv(new ModelEngine()), { name: 'none' });
  await cache.ready();
}
