// Generated traffic on rate-limit stores with `slack`, in virtual time. COTERIE_FUZZ_SEED chooses the first seed.
import { setImmediate } from 'node:timers/promises';
import type { KvEngine } from '@coterie/kv';
import { ModelEngine } from '@coterie/kv/testing';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from '../../src/rate-limit.js';
import { App, virtualClock } from './app.js';

const firstSeed = Number(process.env['COTERIE_FUZZ_SEED'] ?? 1);
const runs = Number(process.env['COTERIE_SLACK_RUNS'] ?? 24);
const trafficMs = 6_000;
const delayMsMax = 20;
/** How much earlier than a window a hit of it can be, without faults: a batch, two commits and a late expiry. */
const earlyMs = 400 + 4 * delayMsMax + 100;

interface Limiter {
  hit(key: string): Promise<number>;
  refund?(key: string): Promise<void>;
}

const limiters = {
  express({ kv }: App, { slack, limit, windowMs }: World): Limiter {
    const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/', slack });
    store.init({ windowMs, limit });
    return { hit: async (key) => (await store.increment(key)).totalHits, refund: (key) => store.decrement(key) };
  },
  fastify({ kv }: App, { slack, limit, windowMs }: World): Limiter {
    const store = new (createFastifyRateLimitStore(kv, { slack }))({});
    return {
      hit: (key) =>
        new Promise((resolve, reject) =>
          store.incr(key, (error, hit) => (error ? reject(error) : resolve(hit!.current)), windowMs, limit),
        ),
    };
  },
  nest({ kv }: App, { slack, limit, windowMs }: World): Limiter {
    const storage = new CoterieThrottlerStorage(kv, { slack });
    return { hit: async (key) => (await storage.increment(key, windowMs, limit, 0, 'default')).totalHits };
  },
};

interface Hit {
  readonly key: string;
  readonly atMs: number;
  /** What the store has answered. It is undefined after an error. */
  count?: number | undefined;
  answeredMs?: number;
  isRefunded?: boolean;
}

/** Processes that share a store, and the hits that they have received. */
class World {
  readonly time = new VirtualTime();
  readonly store = new ModelEngine({ clock: virtualClock(this.time, new Set(), 50) });
  readonly problems: unknown[] = [];
  readonly hits: Hit[] = [];
  readonly random: SeededRandom;
  readonly slack: number;
  readonly limit: number;
  readonly processes: { app: App; limiter: Limiter }[];
  readonly observer = this.#app(this.store);
  /** The processes so far, including those that have ended. */
  started = 0;
  readonly #kind: keyof typeof limiters;

  constructor(
    seed: number,
    readonly windowMs: number,
  ) {
    this.random = new SeededRandom(seed);
    this.slack = this.random.pick([1, 2, 5, 10]);
    this.limit = this.random.pick([3, 12, 40]);
    this.#kind = this.random.pick(['express', 'express', 'fastify', 'nest']);
    this.processes = Array.from({ length: this.random.pick([1, 2, 4]) }, () => this.#start());
  }

  upTo(max: number): number {
    return this.random.pick([...Array(max + 1).keys()]);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.schedule(ms, resolve));
  }

  /** Sends hits to random processes, without waiting for the answers. */
  async client(key: string, pausesMs: number[], mayRefund = false): Promise<void> {
    const calls = [];
    while (this.time.now < trafficMs) {
      calls.push(this.#hit({ key, atMs: this.time.now }, mayRefund && this.upTo(1) === 0));
      await this.sleep(this.random.pick(pausesMs));
    }
    await Promise.all(calls);
  }

  async faults(): Promise<void> {
    while (this.time.now < trafficMs) {
      await this.sleep(this.upTo(600));
      const at = this.upTo(this.processes.length - 1);
      const { connection } = this.processes[at]!.app;
      const fault = this.random.pick(['crash', 'outage', 'refused', 'unknown', 'late'] as const);
      if (fault === 'crash' || fault === 'outage') connection.condition = 'outage';
      else connection.onCall = () => fault;
      if (fault === 'crash') this.processes[at] = this.#start();
      await this.sleep(this.upTo(1_500));
      connection.onCall = () => undefined;
      if (fault === 'outage') connection.heal();
    }
  }

  /** Replaces processes as a deployment does. */
  async restarts(): Promise<void> {
    for (let at = 0; at < this.processes.length; at++) {
      await this.sleep(this.upTo(1_000));
      const { app } = this.processes[at]!;
      this.processes[at] = this.#start();
      await app.closeStore(true);
    }
  }

  async stored(key: string) {
    const { entries } = await this.observer.kv.range({ all: true });
    return entries.find((entry) => entry.key.endsWith(`/${key}`));
  }

  of(key: string): Hit[] {
    return this.hits.filter((hit) => hit.key === key);
  }

  admitted(key: string): Hit[] {
    return this.of(key).filter(({ count = Infinity, isRefunded }) => count <= this.limit && !isRefunded);
  }

  async play(script: () => Promise<void>): Promise<void> {
    let isOver = false;
    const played = script().finally(() => (isOver = true));
    played.catch(() => undefined);
    do await setImmediate();
    while (!isOver && this.time.step(120_000));
    expect([isOver, this.problems]).toEqual([true, []]);
    await played;
  }

  async #hit(hit: Hit, isRefunded: boolean): Promise<void> {
    const { app, limiter } = this.random.pick(this.processes);
    this.hits.push(hit);
    hit.count = await app.try(() => limiter.hit(hit.key));
    hit.answeredMs = this.time.now;
    if (!isRefunded || hit.count === undefined || limiter.refund === undefined) return;
    await this.sleep(this.upTo(300));
    await limiter.refund(hit.key);
    hit.isRefunded = true;
  }

  /** Each write is delayed at random, but keeps its order. */
  #start() {
    let earlier: Promise<unknown> = Promise.resolve();
    const write: KvEngine['write'] = async (request, control) => {
      await (earlier = Promise.all([earlier, this.sleep(this.upTo(delayMsMax))]));
      return this.store.write(request, control);
    };
    const app = this.#app({ write } as KvEngine);
    this.started++;
    return { app, limiter: limiters[this.#kind](app, this) };
  }

  #app(engine: KvEngine): App {
    return new App('a', engine, this.time, (problem) => this.problems.push(problem));
  }
}

const seeds = Array.from({ length: runs }, (_, at) => firstSeed + at);
const clients = { flood: [0, 0, 0, 5, 60], steady: [20, 150], rare: [0, 900] };
const keys = Object.keys(clients);
const traffic = (world: World, mayRefund = false) =>
  Object.entries(clients).map(([key, pausesMs]) => world.client(key, pausesMs, mayRefund));

test.each(seeds)('under faults, each process adds at most its slack, and no hit counts twice: seed %i', (seed) => {
  const world = new World(seed, 3_600_000);
  return world.play(async () => {
    await Promise.all([...traffic(world), world.faults()]);
    await world.sleep(3_000);
    const excess = world.started * world.slack;
    for (const key of keys) {
      const hits = world.of(key);
      const stored = Number((await world.stored(key))?.value ?? 0);
      expect(world.admitted(key).length).toBeLessThanOrEqual(world.limit + excess);
      expect(stored).toBeLessThanOrEqual(hits.length);
      expect(stored).toBeGreaterThanOrEqual(hits.filter(({ count }) => count !== undefined).length - excess);
      for (const { count = 0, answeredMs } of hits)
        expect(count).toBeLessThanOrEqual(hits.findLastIndex(({ atMs }) => atMs <= answeredMs!) + 1);
    }
  });
});

test.each(seeds)('without faults, the counts converge, also after refunds and restarts: seed %i', (seed) => {
  const world = new World(seed, 3_600_000);
  const mayRefund = seed % 2 === 0;
  const mayRestart = seed % 4 === 1;
  return world.play(async () => {
    await Promise.all([...traffic(world, mayRefund), mayRestart && world.restarts()]);
    await world.sleep(earlyMs);
    for (const key of keys) {
      const counted = world.of(key).filter(({ count, isRefunded }) => count !== undefined && !isRefunded);
      const stored = Number((await world.stored(key))?.value ?? 0);
      // A hit that waits for its commit can fail when its process closes, and may still have been counted.
      const failed = world.of(key).filter(({ count }) => count === undefined);
      expect(stored).toBeGreaterThanOrEqual(counted.length);
      expect(stored).toBeLessThanOrEqual(counted.length + (mayRestart ? failed.length : 0));
      // A process that is alone knows every hit.
      if (world.started === 1 && !mayRefund)
        expect(counted.map(({ count }) => count! - 1)).toEqual([...counted.keys()]);
    }
    expect(world.hits[0]!.answeredMs).toBe(0);
  });
});

test.each(seeds)('no window exceeds limit plus slack, and no client below its limit is refused: seed %i', (seed) => {
  const world = new World(seed, 1_000);
  const { limit, slack, windowMs } = world;
  return world.play(async () => {
    const endsMs = [0];
    const watch = world.observer.kv.watch({ all: true });
    world.observer.consume(
      () => watch,
      ({ events }) => {
        if (events.some(({ type, entry }) => type === 'delete' && entry.key.endsWith('/flood')))
          endsMs.push(world.time.now);
      },
    );
    await Promise.all([...traffic(world), world.client('polite', [Math.ceil((windowMs + earlyMs) / limit)])]);
    expect(endsMs.length).toBeGreaterThan(3);
    for (const [at, endMs] of endsMs.entries()) {
      const inWindow = world.admitted('flood').filter(({ atMs }) => atMs >= endsMs[at - 1]! && atMs < endMs - earlyMs);
      expect(inWindow.length).toBeLessThanOrEqual(limit + world.started * slack);
    }
    expect(world.admitted('flood').length).toBeLessThanOrEqual(endsMs.length * (limit + world.started * slack));
    expect(world.admitted('polite')).toEqual(world.of('polite'));
    // No timer or close hook outlasts the windows.
    await world.sleep(10_000);
    expect(world.processes.flatMap(({ app }) => app.leaks)).toEqual([]);
  });
});
