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
    const clock: Required<Omit<RecipeClock, 'forCalls' | 'waitFor' | 'originMs'>> = {
      now: () => process.clock.now(),
      // Set externally, so it keeps running while the machine is suspended.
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
      clock,
      lifecycle: this.#lifecycle,
      scheduler: process.turns,
      member: member.name,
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

  /** Whether it is closing or closed, and so refuses calls. */
  get closing(): boolean {
    return this.#closing;
  }

  /** The number of its active timers. */
  get timers(): number {
    return this.#timers.size;
  }

  /** The revision that the process has applied, or Infinity if unknown. */
  get revision(): number {
    return this.member.applied?.revision ?? Infinity;
  }

  /** Sleeps, for longer if the process is paused meanwhile. */
  rest(ms: number): Promise<void> {
    return new Promise((resolve) => {
      this.#world.time.schedule(ms, () => this.member.process.run(resolve));
    });
  }

  /** A signal that aborts after a {@link rest} of `ms`. */
  abortAfter(ms: number): AbortSignal {
    const stop = new AbortController();
    void this.rest(ms).then(() => stop.abort());
    return stop.signal;
  }

  /**
   * Blocks the event loop: time passes while timers and messages wait. The caller resumes first, like the line after a
   * long computation.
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

  /** Closes like a real store: first the close handlers, with a timeout, and then the keep-alives. */
  async close(): Promise<void> {
    this.#closing = true;
    await this.#lifecycle.runHandlers((error) => {
      if (!(error instanceof CoterieError)) this.#world.report(`recipes: closing failed: ${String(error)}`);
    }, this.abortAfter(closeTimeoutMs));
    this.#lifecycle.close();
  }
}

/**
 * Preloads the modules that recipes import lazily. That takes iterations of the real event loop, which a simulated
 * world does not wait for.
 */
export async function loadRecipes(): Promise<void> {
  const refused = createCron(createKv(new ModelEngine())).schedule('none', 'never', () => undefined);
  await refused.catch(() => undefined);
  await using cache = createCache(createKv(new ModelEngine()), { name: 'none' });
  await cache.ready();
}
