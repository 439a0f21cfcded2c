import { clear, op, type WatchBatch } from 'coterie';
import { fail, session, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';
import { collect } from './recording.js';

const all = { all: true } as const;
const increment = (text?: string) => `${Number(text ?? 0) + 1}`;
const changes = ({ events }: WatchBatch) => events.map(({ type, entry }) => `${type} ${entry.key}`).join();

export const kvScenarios: Scenarios = {
  async 'kv: writes, a lease and a watch'(app) {
    const { kv } = app;
    const lease = app.own(await kv.lease(session));
    await kv.put(app.name, '', { lease });
    app.consume('watch', app.own(kv.watch({ prefix: 'k/' })), changes);
    return {
      call: async (id) => [await kv.put(`k/${id}`, id), await kv.get(`k/${id}`)],
      change: () => kv.delete('k/first'),
      state: async () => [lease.held, lease.signal, await kv.range(all, { countOnly: true })],
    };
  },

  'update: one key': ({ kv }) => ({ call: () => kv.update('n', increment), state: () => kv.get('n') }),
  'update: no change': ({ kv }) => ({ call: () => kv.update('n', () => undefined), change: () => kv.put('n', '1') }),
  'update: many keys': ({ kv }) => ({ call: (id) => kv.update(id, increment, { timeoutMs: 5_000 }) }),
};

export const kvTours: Tours = {
  async 'kv: reads'(app) {
    const { kv } = app;
    const keys = Array.from({ length: 1_200 }, (_, at) => `many/${at}`);
    const { revision } = await kv.put('a', 'old');
    for (const key of ['a', 'b', 'b/1', 'c']) await kv.put(key, key);
    await app.steps(
      () => kv.get('a').then((entry) => [entry!.createRevision - revision, entry!.modRevision - revision]),
      () => kv.get('a', { revision }),
      () => kv.get('a', { revision: 1_000 }),
      () => kv.get('a', { minRevision: 1_000, timeoutMs: 200 }),
      () => kv.get('a', { signal: AbortSignal.abort() }),
      () => kv.getMany(['c', 'missing', 'a', 'c']),
      () => kv.getMany(['a'], { revision }),
      () => kv.getMany([]),
      () => kv.range({ prefix: 'b' }, { keysOnly: true }),
      () => kv.range({ gt: 'a', lte: 'c' }, { limit: 2, reverse: true }),
      () => kv.range({ gte: 'a', lt: 'c' }, { limit: 3 }),
      () => collect(kv.iterate(all, { reverse: true })),
      () => collect(kv.iterate(all, { revision })),
      () => collect(kv.iterate(all, { limit: 1 })).then(({ length }) => length),
      () => collect(kv.iterate(all, { limit: null as never })).then(({ length }) => length),
      () => collect(kv.history('a')),
      () => collect(kv.history('a', { limit: 1 })),
      () => kv.namespace('b/').range(all),
      () => kv.withEncoding({ value: 'bytes' }).get('a'),
      () => kv.withEncoding({ value: 'json' }).get('a'),
      () => collect(kv.watch('a', { fromRevision: revision, prev: true }), 2),
      () => collect(kv.watch({ anyOf: ['a', { prefix: 'b/' }] }, { initial: true }), 2),
      () => kv.compact(revision + 2),
      () => kv.get('a', { revision }),
      () => kv.watch('a', { fromRevision: revision }).next(),
      () => Promise.all(keys.map((key) => kv.put(key, ''))).then(({ length }) => length),
      () => kv.getMany(keys.slice(0, 100)).then(({ length }) => length),
      () => kv.range(all).then(({ entries, more }) => [entries.length, more]),
      () => collect(kv.iterate(all)).then(({ length }) => length),
      () => clear(kv, { prefix: 'many/' }),
    );
  },

  async 'kv: writes'(app, other) {
    const { kv } = app;
    other.consume('watch', other.kv.watch(all, { prev: true }));
    other.consume('deletes', other.kv.watch(all, { only: 'delete' }), changes);
    const swap = { compare: [kv.cmp.value('a', '==', '2')], success: [op.put('a', '3')], failure: [op.get('a')] };
    const overtaken = () => {
      void other.kv.put('a', '0');
      return 'loses';
    };
    await sleep(50);
    await app.steps(
      () => kv.put('a', '1', { ifRevision: 0 }),
      () => kv.put('a', '2', { ifRevision: 0 }),
      () => kv.put('a', '2', { prev: true }),
      () => kv.put('', ''),
      () => kv.put('a', undefined as never),
      () => kv.put('a', 'x'.repeat(5 << 20)),
      () => kv.txn(swap),
      () => kv.txn(swap),
      () => kv.txn({ success: [op.txn(swap), op.add('n', 2), op.range(all), op.delete('none')] }),
      () => kv.add('n', 5, { max: 6 }),
      () => kv.add('n', -2, { min: 0 }),
      () => kv.withEncoding({ value: 'json' }).put('json', { list: [1, null] }),
      () => kv.add('json', 1),
      () => kv.update('a', (value) => value),
      () => kv.update('a', (_, entry) => `${entry?.version}`),
      () => Promise.allSettled([kv.update('a', fail), kv.update('a', increment)]),
      () => kv.update('a', increment, { signal: AbortSignal.abort() }),
      () => kv.update('a', overtaken, { maxAttempts: 3 }),
      () => Promise.all([kv.update('a', increment), other.kv.update('a', increment)]).then(() => kv.get('a')),
      () => kv.delete('a', { ifRevision: 1 }),
      () => kv.delete('a', { prev: true }),
      () => kv.delete('a'),
      () => kv.delete(all, { prev: true }),
    );
  },

  async 'kv: expiry'(app, other) {
    const { kv } = app;
    const secondsLeft = (key: string) => kv.ttl(key).then((ms) => ms && Math.round(ms / 1_000));
    const [kept, lapsing] = [await kv.lease({ ttlMs: 2_000 }), await kv.lease({ ttlMs: 2_000, keepAlive: false })];
    other.consume('watch', other.kv.watch(all, { only: 'delete' }));
    await app.steps(
      () => Promise.all([kv.put('kept', '', { lease: kept }), kv.put('lapsing', '', { lease: lapsing })]),
      () => kv.put('t', '1', { ttlMs: 60_000 }).then(() => secondsLeft('t')),
      () => kv.update('t', increment).then(() => secondsLeft('t')),
      () => kv.update('t', increment, { ttlMs: 30_000 }).then(() => secondsLeft('t')),
      () => kv.put('t', '1', { lease: 'keep' }).then(() => secondsLeft('t')),
      () => kv.add('t', 1, { ttlMs: 9_000 }).then(() => secondsLeft('t')),
      () => kv.put('t', '1').then(() => secondsLeft('t')),
      () => kv.expire('t', { ttlMs: 3_000 }),
      () => kv.expire('missing', { ttlMs: 1_000 }),
      () => Promise.all([secondsLeft('t'), secondsLeft('missing')]),
      () => sleep(4_000).then(() => [kept.held, lapsing.held, lapsing.signal]),
      () => lapsing.renew(),
      () => kv.put('k', '', { lease: lapsing }),
      () => kv.lease({ ttlMs: 2_000, id: kept.id }),
      () => kept.keys(),
      () => other.kv.attachLease(kept.id).then((lease) => lease.revoke()),
      () => sleep(1_000).then(() => kept.signal),
    );
  },
};
