// `expire` on every kind of handle: one write in call order from feature level 10, and a read and a write below it.
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { describe, expect, test, vi } from 'vitest';
import { connect, createLocks, type ExtendedKv, type TracedCall } from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';
import { kinds, secret, Site } from './handles.js';

type View = Pick<ExtendedKv, 'put' | 'add' | 'delete' | 'get' | 'ttl' | 'expire'>;

const ttlMs = 3_600_000;

const writes: Record<string, (kv: View, key: string) => Promise<unknown>> = {
  add: (kv, key) => kv.add(key, 1).then(({ value }) => value, String),
  put: (kv, key) => kv.put(key, '5').then(({ ok }) => ok),
  delete: (kv, key) => kv.delete(key).then(({ deleted }) => deleted),
  expire: (kv, key) => kv.expire(key, { ttlMs }),
  persist: (kv, key) => kv.expire(key, { ttlMs: Infinity }),
};
const names = Object.keys(writes);
const triples = names.flatMap((a) => names.flatMap((b) => names.map((c) => [a, b, c])));

async function outcome(kv: View, calls: readonly string[], awaited: boolean): Promise<unknown> {
  const key = `${calls.join()}/${awaited}`;
  const results: Promise<unknown>[] = [];
  for (const name of calls) {
    results.push(writes[name]!(kv, key));
    if (awaited) await results.at(-1);
  }
  const settled = await Promise.all(results);
  const entry = await kv.get(key);
  return [calls, settled, entry?.value, entry?.version, Number.isFinite(await kv.ttl(key))];
}

/** The calls that start together are the first ones of the view. */
async function expectCallOrder(kv: View): Promise<void> {
  const together = await Promise.all(triples.map((calls) => outcome(kv, calls, false)));
  expect(together).toEqual(await Promise.all(triples.map((calls) => outcome(kv, calls, true))));
}

/** The operations that are traced during a call, with the code of each error. */
async function traceOf(call: () => Promise<unknown>): Promise<string[]> {
  const calls: TracedCall[] = [];
  const start = 'tracing:coterie.call:start';
  const listener = (message: unknown): void => void calls.push(message as TracedCall);
  subscribe(start, listener);
  await call().finally(() => unsubscribe(start, listener));
  return calls.map(({ operation, error }) => (error === undefined ? operation : `${operation} failed`));
}

describe.each(kinds)('expire of a %s', (kind) => {
  test('keeps the call order from the first call, also in namespaces and under a lock', async () => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    await expectCallOrder(kv);
    await expectCallOrder(kv.namespace('inner/').withEncoding({ value: 'json' }));
    await using lock = await createLocks(kv.namespace('locked/')).mutex('m').acquire();
    await expectCallOrder(lock.kv as View);
    await expect(lock.kv.expire('', { ttlMs })).rejects.toMatchObject({ argument: 'key', outcome: 'not-applied' });
  });

  test('is one transaction and one put event, and a missing key takes no revision', async () => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    expect(await kv.expire('k', { ttlMs })).toBe(false);
    if (kind !== 'store')
      await vi.waitFor(async () => expect((await kv.status()).featureLevel).toBe(newestFeatureLevel), 20_000);
    await using lease = await kv.lease({ ttlMs });
    const { revision } = await kv.put('k', 'v', { lease });
    expect(await kv.expire('missing', { ttlMs })).toBe(false);
    expect(await traceOf(() => kv.expire('k', { ttlMs: Infinity }))).toEqual(['expire', 'txn']);
    await using watch = kv.watch({ all: true }, { fromRevision: revision + 1 });
    const entry = { key: 'k', value: 'v', createRevision: revision, modRevision: revision + 1, version: 2 };
    expect((await watch.next()).value).toMatchObject({ revision: revision + 1, events: [{ type: 'put', entry }] });
    expect(await kv.ttl('k')).toBe(Infinity);
  });

  test('rewrites only a small value in one write, because a burst of large ones would hold up renewals', async () => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    await kv.expire('missing', { ttlMs });
    if (kind !== 'store')
      await vi.waitFor(async () => expect((await kv.status()).featureLevel).toBe(newestFeatureLevel), 20_000);
    await using lock = await createLocks(kv).mutex('m').acquire();
    for (const bytes of [4_096, 4_097]) {
      const value = 'x'.repeat(bytes);
      await Promise.all([kv.put('k', value), lock.kv.put('fenced', value)]);
      const reads = bytes > 4_096 ? ['get', 'txn'] : [];
      expect(await traceOf(() => kv.expire('k', { ttlMs }))).toEqual(['expire', 'txn', ...reads]);
      expect(await (lock.kv as View).expire('fenced', { ttlMs })).toBe(true);
      for (const key of ['k', 'fenced'])
        expect([(await kv.get(key))?.value, Number.isFinite(await kv.ttl(key))]).toEqual([value, true]);
    }
  });

  test('neither loses its TTL to a pending update of its key, nor waits for a batch of them', async () => {
    await using site = await Site.of(1);
    const kv = await site.open(kind);
    await using lock = await createLocks(kv).mutex('m').acquire();
    for (const view of [kv, lock.kv as typeof kv]) {
      await kv.put('k', '0');
      await Promise.all([view.update('k', () => '1'), view.expire('k', { ttlMs })]);
      expect([(await kv.get('k'))?.value, Number.isFinite(await kv.ttl('k'))]).toEqual(['1', true]);
      let updated = 0;
      const update = () => view.update('k', () => '2', { lease: 'keep' }).then(() => updated++);
      const batch = Promise.all(Array.from({ length: 100 }, update));
      expect([await view.expire('k', { ttlMs }), updated < 50]).toEqual([true, true]);
      await batch;
    }
  });

  test.each([1, 9])('reads and then writes at level %i, and no call fails', async (featureLevelMax) => {
    await using site = await Site.of(1);
    const kv = await site.open(kind, { featureLevelMax });
    expect(await traceOf(() => kv.expire('k', { ttlMs }))).toEqual(['expire', 'get']);
    await kv.put('k', 'v');
    expect(await traceOf(() => kv.expire('k', { ttlMs }))).toEqual(['expire', 'get', 'txn']);
    expect([(await kv.get('k'))?.value, Number.isFinite(await kv.ttl('k'))]).toEqual(['v', true]);
    if (kind !== 'store') expect(JSON.stringify(await (site.server ?? kv).metrics())).not.toContain('"feature_level"');
  });
});

test.each([9, newestFeatureLevel])('a client that has not connected yet finds out level %i', async (level) => {
  await using site = await Site.of(1);
  const peer = await site.other(0, { featureLevelMax: level });
  await vi.waitFor(() => expect(peer.status().featureLevel).toBe(level), { timeout: 20_000 });
  await peer.put('k', 'v');
  const urls = Object.values(site.peers);
  await using client = await connect({ urls, cluster: { id: 'handles', secret }, lazy: true, logger: false });
  if (level === newestFeatureLevel) await expectCallOrder(client);
  else expect(await traceOf(() => client.expire('k', { ttlMs }))).toEqual(['expire', 'get', 'txn']);
});

test.each(['peer', 'thread'] as const)('a %s that starts before its cluster finds out the level', async (kind) => {
  for (const featureLevelMax of [9, newestFeatureLevel]) {
    await using site = await Site.of(2);
    const kv = await site.open(kind, { logger: false });
    const first = featureLevelMax === 9 ? traceOf(() => kv.expire('k', { ttlMs })) : expectCallOrder(kv);
    await site.other(1, { featureLevelMax });
    expect(await first).toEqual(featureLevelMax === 9 ? ['expire', 'get'] : undefined);
    expect(JSON.stringify(await kv.metrics())).not.toContain('"feature_level"');
  }
});

test('expire keeps the call order in a test cluster', async () => {
  await using cluster = await createTestCluster({ size: 3 });
  await expectCallOrder(cluster.peers[1]);
});
