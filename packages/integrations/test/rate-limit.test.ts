import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import fastifyRateLimit from '@fastify/rate-limit';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import fastify from 'fastify';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { openStore } from 'coterie/mvcc';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from 'coterie/rate-limit';
import { createTestCluster } from 'coterie/testing';

const cluster = await createTestCluster({ size: 3 });
afterAll(() => cluster.close());
let views = 0;
/** The same keys on two members. */
function twoViews() {
  const prefix = `${views++}/`;
  return cluster.peers.slice(0, 2).map((peer) => peer.namespace(prefix).withEncoding({ value: 'json' }));
}

function storeOn(kv: ReturnType<typeof twoViews>[number], windowMs = 60_000) {
  const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' });
  store.init({ windowMs });
  return store;
}

test('bad arguments are refused', async () => {
  const invalid = expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' });
  const [kv] = twoViews();
  for (const args of [[undefined], [kv, { prefix: '' }], [kv, { timeoutMs: 0 }], [kv, { windowMs: 1 }]] as [
    never,
    never,
  ][]) {
    expect(() => new CoterieRateLimitStore(...args)).toThrow(invalid);
    expect(() => new CoterieThrottlerStorage(...args)).toThrow(invalid);
    expect(() => createFastifyRateLimitStore(...args)).toThrow(invalid);
  }
  for (const options of [undefined, {}, { slack: 1 }, { prefix: undefined }])
    expect(() => new CoterieRateLimitStore(kv!, options as never)).toThrow(/prefix.*give each limiter its own/);
  expect(() => storeOn(kv!).init({ windowMs: 1 })).toThrow(invalid);
  await expect(new CoterieRateLimitStore(kv!, { prefix: 'rate-limit/' }).increment('k')).rejects.toEqual(invalid);
});

describe('express-rate-limit', () => {
  test('limits across processes, keeps limiters apart, and starts again after the window', async () => {
    const urls = await Promise.all(
      twoViews().map(async (kv) => {
        const app = express();
        app.use(
          rateLimit({ windowMs: 60_000, limit: 100, store: new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' }) }),
        );
        app.use(
          rateLimit({ windowMs: 60_000, limit: 2, store: new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' }) }),
        );
        const server = app.get('/', (_request, response) => response.end()).listen(0, '127.0.0.1');
        onTestFinished(() => void server.close());
        await once(server, 'listening');
        return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
      }),
    );
    const statuses = [];
    for (const at of [0, 1, 0]) statuses.push((await fetch(urls[at]!)).status);
    await cluster.advance(20_000);
    expect(Number((await fetch(urls[1]!)).headers.get('retry-after'))).toBeLessThanOrEqual(41);
    await cluster.advance(41_000);
    expect([...statuses, (await fetch(urls[1]!)).status]).toEqual([200, 200, 429, 200]);
  });

  test('accepts windowMs as a string of digits, and names the option for other strings', async () => {
    const kv = twoViews()[0]!;
    const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' });
    rateLimit({ windowMs: '60000' as never, store });
    expect((await store.increment('k')).totalHits).toBe(1);
    await cluster.advance(61_000);
    expect(await store.get('k')).toBeUndefined();
    for (const text of ['15m', '']) expect(() => storeOn(kv, text as never)).toThrow('windowMs');
  });

  test('numbers concurrent hits without gaps, in one commit for each process', async () => {
    const [a, b] = twoViews();
    const stores = [storeOn(a!), storeOn(b!)];
    const hits = await Promise.all(Array.from({ length: 200 }, (_, n) => stores[n % 2]!.increment('k')));
    expect(hits.map(({ totalHits }) => totalHits - 1).sort((x, y) => x - y)).toEqual([...Array(200).keys()]);
    expect((await a!.range({ all: true })).entries.map(({ version }) => version)).toEqual([2]);
  });

  test('applies calls in their order, and never refunds below zero', async () => {
    const store = storeOn(twoViews()[0]!);
    const [, , , first] = await Promise.all([
      store.increment('k'),
      store.increment('k'),
      store.resetKey('k'),
      store.increment('k'),
      store.decrement('k'),
      store.decrement('k'),
    ]);
    await store.decrement('missing');
    expect([first.totalHits, (await store.get('k'))?.totalHits, await store.get('missing')]).toEqual([1, 0, undefined]);
    void store.increment('k');
    expect((await store.get('k'))?.totalHits).toBe(1);
    await Promise.all([store.decrement('k'), store.decrement('k'), store.increment('k')]);
    expect((await store.get('k'))?.totalHits).toBe(1);
  });

  test('takes keys of any length and content, and resets only its own', async () => {
    const [kv] = twoViews();
    const [store, other] = [storeOn(kv!), storeOn(kv!, Infinity)];
    const keys = ['', 'a', 'a/', '::1/56', '\ud800', '\ud801', 'x'.repeat(100_000), 7 as never];
    for (const key of keys) expect((await store.increment(key)).totalHits).toBe(1);
    await other.increment('a');
    await store.resetAll();
    expect([await store.get('a'), (await other.get('a'))?.totalHits]).toEqual([undefined, 1]);
  });

  test('stores a hashed key where release 0.9.0 has stored it', async () => {
    const [kv] = twoViews();
    await storeOn(kv!).increment('::1/56');
    const { entries } = await kv!.range({ prefix: 'rate-limit/' }, { keysOnly: true });
    expect(entries).toMatchObject([{ key: 'rate-limit/express/60000-/#nECfwH7ZeV6ElBfrbWw3meqt8vDwRdipwjZ4aiPB0R8' }]);
  });

  test('works with fake timers', async () => {
    vi.useFakeTimers({ toFake: ['queueMicrotask', 'setTimeout', 'setImmediate'] });
    onTestFinished(() => void vi.useRealTimers());
    expect((await storeOn(twoViews()[0]!).increment('k')).totalHits).toBe(1);
  });

  test('warns of a failed refund, which older middlewares do not catch', async () => {
    const kv = await openStore({ dir: ':memory:' });
    const store = storeOn(kv.withEncoding({ value: 'json' }));
    await kv.close();
    const [[warning]] = await Promise.all([once(process, 'warning'), store.decrement('k')]);
    expect(warning.message).toContain('cannot take a request back');
  });

  test('repairs a counter that has lost its TTL', async () => {
    const [kv] = twoViews();
    const store = storeOn(kv!);
    await store.increment('k');
    await kv!.put((await kv!.range({ all: true })).entries[0]!.key, 1_000);
    expect((await store.increment('k')).totalHits).toBe(1);
    await cluster.advance(61_000);
    expect(await store.get('k')).toBeUndefined();
  });
});

describe('@fastify/rate-limit', () => {
  async function apps(options = {}) {
    const started = twoViews().map(async (kv) => {
      const app = fastify();
      onTestFinished(() => app.close());
      const store = createFastifyRateLimitStore(kv);
      await app.register(fastifyRateLimit, { max: 1, timeWindow: 10_000, store, ...options });
      for (const url of ['/', '/global']) app.get(url, () => 'ok');
      for (const url of ['/own', '/other']) app.get(url, { config: { rateLimit: { max: 1 } } }, () => 'ok');
      for (const url of ['/g1', '/g2']) app.get(url, { config: { rateLimit: { max: 1, groupId: 'g' } } }, () => 'ok');
      const check = app.createRateLimit({ max: 5 });
      app.get('/manual', { config: { rateLimit: false } }, async (request) => [
        await check(request),
        await check(request, { increment: false }),
        await check(request, { refund: true }),
      ]);
      return app;
    });
    const all = await Promise.all(started);
    let requests = 0;
    return (url: string) => all[requests++ % 2]!.inject(url);
  }

  test('has one counter for the global limit, each route and each group', async () => {
    const get = await apps();
    const statuses = [];
    for (const url of ['/', '/global', '/own', '/own', '/other', '/g1', '/g2'])
      statuses.push((await get(url)).statusCode);
    expect(statuses).toEqual([200, 429, 200, 429, 200, 200, 429]);
    expect((await get('/manual')).json()).toMatchObject([{ remaining: 4 }, { remaining: 4 }, { remaining: 5 }]);
  });

  test('keeps its window with the arguments of version 9', async () => {
    const store = new (createFastifyRateLimitStore(twoViews()[0]!))({ max: 2, timeWindow: 60_000 });
    const result = await new Promise((resolve) => store.incr('k', (_error, counted) => resolve(counted), 2, -1));
    expect(result).toEqual({ current: 1, ttl: 60_000 });
  });

  test.each([
    [{}, 200, undefined],
    [{ continueExceeding: true }, 429, '10'],
    [{ exponentialBackoff: true }, 429, '20'],
  ])('extends the window with %o', async (options, status, retryAfter) => {
    const get = await apps(options);
    await get('/');
    await cluster.advance(6_000);
    await get('/');
    await cluster.advance(6_000);
    const { statusCode, headers } = await get('/');
    expect([statusCode, headers['retry-after']?.toString()]).toEqual([status, retryAfter]);
  });
});

test('the throttler storage blocks for blockDuration, and then counts from zero', async () => {
  const [a, b] = twoViews().map((kv) => new CoterieThrottlerStorage(kv));
  const hit = (storage = a!, name = 'default') => storage.increment('k', 10_000, 2, 60_000, name);
  expect((await Promise.all([hit(), hit(), hit()])).map(({ isBlocked }) => isBlocked)).toEqual([false, false, true]);
  await cluster.advance(30_000);
  expect(await hit(b)).toMatchObject({ isBlocked: true, timeToBlockExpire: expect.closeTo(30, -0.5) });
  expect(await hit(b, 'other')).toMatchObject({ isBlocked: false });
  await cluster.advance(31_000);
  expect(await hit(b)).toEqual({ totalHits: 1, timeToExpire: 10, isBlocked: false, timeToBlockExpire: 0 });
});

test('the throttler storage sets a block that a crashed process has not stored', async () => {
  const storage = new CoterieThrottlerStorage(twoViews()[0]!);
  for (let hit = 0; hit < 2; hit++) await storage.increment('k', 10_000, 1, 0, 'default');
  expect(await storage.increment('k', 10_000, 1, 60_000, 'default')).toMatchObject({ timeToBlockExpire: 60 });
  expect(await storage.increment('k', 10_000, 1, 60_000, 'default')).toMatchObject({ totalHits: 4, isBlocked: true });
});

test('without a quorum, waiting hits fail together, and the store recovers', async () => {
  const store = new CoterieRateLimitStore(twoViews()[0]!, { prefix: 'rate-limit/', timeoutMs: 500 });
  store.init({ windowMs: 60_000 });
  cluster.isolate('a');
  const first = store.increment('k').catch((error: unknown) => error);
  await cluster.advance(100);
  const second = store.increment('k').catch((error: unknown) => error);
  await cluster.advance(1_000);
  expect(await first).toMatchObject({ code: expect.stringMatching(/TIMEOUT|NO_LEADER/) });
  expect(await second).toBe(await first);
  cluster.heal();
  await cluster.advance(10_000);
  expect((await store.increment('k')).totalHits).toBeGreaterThan(0);
});
