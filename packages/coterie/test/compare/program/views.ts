import * as coterie from 'coterie';
import { fail, session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';

const registry = ({ kv }: App) => coterie.createRegistry(kv, session);
const instance = (id: string) => ({ name: 's', id, address: '127.0.0.1', port: 1 });
const rounded = ({ retryAfterMs, ...rest }: coterie.TakeResult, unitMs: number) => ({
  ...rest,
  retryAfter: Math.round(retryAfterMs / unitMs),
});

async function repeat<T>(count: number, call: (at: number) => T): Promise<Awaited<T>[]> {
  const results: Awaited<T>[] = [];
  for (let at = 0; at < count; at++) results.push(await call(at));
  return results;
}

function limiter(options: Partial<coterie.RateLimiterOptions>): Scenarios[string] {
  return ({ kv }) => {
    const limit = coterie.createRateLimiter(kv, { name: 'l', rate: 60, perMs: 36_000_000, ...options });
    return { call: async () => rounded(await limit.take('k'), 600_000) };
  };
}

export const viewScenarios: Scenarios = {
  createCounters({ kv }) {
    const counter = coterie.createCounters(kv).counter('c');
    return { call: () => counter.add(1, { max: 90 }), state: () => counter.get() };
  },

  createIds(app) {
    const ids = app.own(coterie.createIds(app.kv).block('i', { size: 20 }));
    return { call: () => ids.take(), state: () => ids.remaining };
  },

  'createRateLimiter: exact': limiter({}),
  'createRateLimiter: leased': limiter({ mode: 'leased', blockSize: 10, onUnavailable: 'local', localShare: 0.5 }),

  async createCache(app) {
    const loads: Record<string, number> = {};
    const load = (key: string) => sleep(20).then(() => (loads[key] = (loads[key] ?? 0) + 1));
    const cache = app.own(coterie.createCache(app.kv, { name: 'c', load }));
    await cache.ready();
    return {
      call: (id, at) => (at % 10 === 9 ? cache.invalidate(id) : cache.get(id.slice(0, 2))),
      change: () => cache.invalidate('changed'),
      state: async () => [await cache.get('changed'), await cache.get('kept'), cache.size],
    };
  },

  async createRegistry(app) {
    const registration = app.own(await registry(app).register(instance(app.name)));
    const extra = app.own(await registry(app).register(instance(`extra-${app.name}`)));
    const service = app.own(registry(app).service('s', { balancer: coterie.consistentHash() }));
    await service.ready();
    app.observe(service.watch());
    return {
      call: (hashKey) => service.call(({ id }) => id, { hashKey }),
      change: () => extra.close(),
      state: () => [registration.status, service.staleMs > 0, service.instances.map(({ id }) => id)],
      hook: (name) => (name === 'older hook' ? registration : extra).drain({ graceMs: 100 }),
    };
  },
};

export const viewTours: Tours = {
  async createCounters(app) {
    const counters = coterie.createCounters(app.kv);
    const [counter, sequence] = [counters.counter('c'), counters.sequence('s')];
    await app.steps(
      () => counter.get(),
      () => counter.add(5n, { ttlMs: 1_000 }),
      () => counter.add(-6, { min: 0 }),
      () => counter.add(0.5),
      () => counter.add(0),
      () => Promise.all(Array.from({ length: 100 }, () => sequence.next())),
      () => app.kv.txn({ success: [counter.addOp(1, { max: 5 }), sequence.nextOp()] }),
      () => sleep(1_500).then(() => counter.get()),
    );
  },

  async createIds(app) {
    const ids = coterie.createIds(app.kv);
    const [small, plain] = [ids.block('small', { size: 4, max: 10 }), ids.block('plain')];
    await app.steps(
      () => small.next(),
      () => small.ready().then(() => [small.next(), small.remaining]),
      () => repeat(9, () => sleep(20).then(() => [small.next(), small.remaining])),
      () => small.take(),
      () => repeat(3_000, () => plain.take()).then((all) => all.at(-1)),
      () => plain.close().then(() => plain.take()),
    );
  },

  async createRateLimiter(app) {
    for (const mode of ['exact', 'strict', 'leased'] as const) {
      const limit = coterie.createRateLimiter(app.kv, { name: mode, mode, rate: 1, burst: 4 });
      const wide = coterie.createRateLimiter(app.kv, { name: `wide-${mode}`, mode, rate: 1_000 });
      const take = async (key: string, cost?: number) => rounded(await limit.take(key, cost), 1_000);
      await app.steps(
        () => take('k', 3),
        () => take('k', 3),
        () => take('k', 5),
        () => repeat(20, () => take('k')),
        () => take('other'),
        () => sleep(2_100).then(() => repeat(3, () => take('k'))),
        () => repeat(50, async () => (await wide.take('k')).ok),
      );
    }
  },

  async createCache(a, b) {
    let loads = 0;
    const load = (key: string) => {
      a.receive('loads', key);
      return key === 'bad' ? fail() : key === 'none' ? undefined : sleep(key === 'slow' ? 900 : 50).then(() => ++loads);
    };
    const times = { ttlMs: 2_000, staleWhileRevalidateMs: 1_000, negativeTtlMs: 500, loadTimeoutMs: 300, jitter: 0 };
    const options = { name: 'c', load, l1: { max: 3 }, l2: new Map<string, string>(), ...times };
    const [own, other] = [coterie.createCache(a.kv, options), coterie.createCache(b.kv, options)];
    const both = () => sleep(50).then(async () => [await own.get('k'), await other.get('k')]);
    await a.steps(
      () => Promise.all([own.ready(), other.ready()]).then(both),
      () => repeat(50, () => own.get('k')),
      () => own.set('k', 100).then(both),
      () => other.invalidate('k').then(both),
      () => own.clear().then(both),
      () => sleep(2_200).then(() => own.get('k')),
      () => sleep(100).then(both),
      () => sleep(3_200).then(both),
      () => repeat(3, () => sleep(300).then(() => own.get('none'))),
      () => repeat(2, () => own.get('bad').catch(String)),
      () => own.get('slow'),
      () => Promise.all([own.get('raced'), other.invalidate('raced')]).then(() => own.get('raced')),
      () => repeat(5, (at) => own.get(`k${at}`)).then(() => own.size),
      () => own.close().then(both),
    );
  },

  async 'createRegistry: instances'(a, b) {
    let isHealthy = true;
    const service = registry(b).service('s', { panicThreshold: 0 });
    b.consume('instances', service.watch());
    await a.steps(() => service.ready().then(() => service.pick()));
    const checks = [{ type: 'fn', fn: () => isHealthy || fail(), intervalMs: 500 }] as const;
    const own = await registry(a).register({ ...instance('x'), checks, version: '1', meta: { n: 1 } });
    const statuses = () => repeat(5, () => sleep(500).then(() => own.status));
    await a.steps(
      () => sleep(250).then(statuses),
      () => Promise.all([Promise.resolve((isHealthy = false)), statuses()]),
      () => Promise.all([Promise.resolve((isHealthy = true)), statuses()]),
      () => own.setStatus('maintenance').then(() => sleep(50).then(() => service.pick())),
      () => own.setStatus('passing'),
      () => registry(b).register(instance('x')).then(statuses),
      async () => (await registry(a).register(instance('y'))).drain({ awaitPeers: true, graceMs: 200 }),
      () => registry(a).register({ ...instance('z'), port: -1 }),
    );
  },

  async 'createRegistry: calls'(app) {
    for (const weight of [1, 2, 3])
      await registry(app).register({ ...instance(`i${weight}`), weight, zone: `z${weight % 2}` });
    let draws = 0;
    const rng = () => (++draws * 0.618) % 1;
    const picks = async (balancer: coterie.Balancer) => {
      const view = registry(app).service('s', { balancer });
      await view.ready();
      return repeat(12, (at) => view.pick({ hashKey: `${at % 5}` }).instance.id);
    };
    const service = registry(app).service('s', { balancer: coterie.weighted() });
    const failing = ({ id }: { id: string }, { attempt }: { attempt: number }) => {
      app.receive('attempts', [id, attempt]);
      fail();
    };
    await app.steps(
      () => picks(coterie.roundRobin(rng)),
      () => picks(coterie.random(rng)),
      () => picks(coterie.weighted()),
      () => picks(coterie.leastPending(rng)),
      () => picks(coterie.peakEwma(rng)),
      () => picks(coterie.sticky(coterie.weighted())),
      () => picks(coterie.subset(2, coterie.weighted(), { of: 'a' })),
      () => picks(coterie.zoneAware(coterie.weighted(), { zone: 'z1' }, rng)),
      () => coterie.resilience,
      () => service.pick({ exclude: ['i2', 'i3'] }).instance,
      () => service.call(failing),
      () => service.call(failing, { idempotent: true }),
      () => service.call<unknown>(failing, { fallback: String }),
      () => service.call(() => sleep(1_000), { timeoutMs: 100 }),
      () => repeat(30, () => service.call(({ id }) => (id === 'i3' ? fail() : id)).catch(String)),
    );
  },
};
