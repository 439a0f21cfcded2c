// packages/coterie/test/sweep/slack-bound.exhaustive.test.ts checks the bound itself, with generated traffic.
import fastifyRateLimit from '@fastify/rate-limit';
import fastify from 'fastify';
import { afterAll, expect, onTestFinished, test, vi } from 'vitest';
import { type Kv, openPeer } from 'coterie';
import { openStore } from 'coterie/mvcc';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from 'coterie/rate-limit';
import { createTestCluster } from 'coterie/testing';

const cluster = await createTestCluster({ size: 3 });
afterAll(() => cluster.close());
let views = 0;
/** The same keys on two members. */
function twoViews() {
  const prefix = `${views++}/`;
  return cluster.peers.slice(0, 2).map((peer) => peer.namespace(prefix)) as unknown as [Kv, Kv];
}

function storeOn(kv: Kv, { slack = 5, limit = 100, windowMs = 60_000 } = {}) {
  const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/', slack });
  store.init({ windowMs, limit });
  return Object.assign(store, { hit: async (key = 'k') => (await store.increment(key)).totalHits });
}

const entriesOf = async (kv: Kv) => (await kv.range({ all: true })).entries;
const countsOf = async (kv: Kv) => (await entriesOf(kv)).map(({ value }) => Number(value));

test.each([-1, 1.5, NaN, Infinity, '5', null])('refuses slack: %s', (slack) => {
  const args = [twoViews()[0], { slack } as never] as const;
  const invalid = expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument: 'slack' });
  expect(() => new CoterieRateLimitStore(...args)).toThrow(invalid);
  expect(() => new CoterieThrottlerStorage(...args)).toThrow(invalid);
  expect(() => createFastifyRateLimitStore(...args)).toThrow(invalid);
});

test('answers new keys from memory, and commits them in few transactions', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv);
  for (let key = 0; key < 300; key++) await store.hit(`${key}`);
  expect(await countsOf(kv)).toEqual([]);
  await cluster.advance(450);
  expect(await countsOf(kv)).toEqual(Array(300).fill(1));
  expect(new Set((await entriesOf(kv)).map(({ modRevision }) => modRevision)).size).toBe(3);
});

test('a hit beyond the slack commits the earlier ones in its own write', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv, { slack: 2 });
  expect([await store.hit(), await store.hit(), await store.hit(), await store.hit()]).toEqual([1, 2, 3, 4]);
  expect(await entriesOf(kv)).toMatchObject([{ value: '3', version: 1 }]);
});

test('refunds, reads and resets include the hits in memory', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv);
  await Promise.all([store.hit(), store.hit(), store.decrement('k')]);
  expect([await countsOf(kv), (await store.get('k'))?.totalHits]).toEqual([[], 1]);
  await Promise.all([store.decrement('k'), store.decrement('k')]);
  expect([await store.hit(), await store.hit()]).toEqual([1, 2]);
  await store.resetKey('k');
  expect([await store.hit(), await store.hit('other')]).toEqual([1, 1]);
  await cluster.advance(450);
  expect([await countsOf(kv), await store.hit()]).toEqual([[1, 1], 2]);
  await store.resetAll();
  await cluster.advance(450);
  expect([await countsOf(kv), await store.hit()]).toEqual([[], 1]);
});

test("a client that another process has reset is not refused by this one's memory", async () => {
  const [a, b] = twoViews().map((kv) => storeOn(kv, { limit: 1 }));
  expect([await a!.hit(), await a!.hit()]).toEqual([1, 2]);
  await b!.resetKey('k');
  expect(await a!.hit()).toBe(1);
});

test('does not charge the last hits of a window to the next one', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv, { windowMs: 1_000 });
  await store.hit();
  await store.get('k');
  await cluster.advance(900);
  expect(await store.hit()).toBe(2);
  await cluster.advance(500);
  expect([await countsOf(kv), await store.hit()]).toEqual([[], 1]);
});

test('a damaged key blocks no other, and one without a TTL is repaired', async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await using kv = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'limits', solo: true }, logger });
  const store = storeOn(kv, { slack: 1 });
  await Promise.all([kv.put(`${store.prefix}text`, 'x'), kv.put(`${store.prefix}endless`, '1000')]);
  await Promise.all(['text', 'endless', 'sound'].map(store.hit));
  await vi.waitFor(async () => expect(await countsOf(kv)).toEqual([1_001, 1, NaN]), 20_000);
  await expect(store.hit('text')).rejects.toMatchObject({ outcome: 'not-applied' });
  expect(await store.hit('endless')).toBe(1);
  expect(logger.error).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('cannot commit'));
});

test.each(['0', '-5'])('a counter at %s without a TTL ends with the window of its next hit', async (value) => {
  const [kv] = twoViews();
  const store = storeOn(kv, { slack: 0, windowMs: 1_000 });
  await kv.put(`${store.prefix}k`, value);
  expect(await store.hit('k')).toBe(Number(value) + 1);
  await cluster.advance(2_000);
  expect(await store.hit('k')).toBe(1);
});

test('gives new keys no slack while 100,000 keys are in memory, until their windows end', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv, { windowMs: 1_000 });
  for (let key = 0; key < 100_000; key++) await Promise.all([store.hit(`${key}`), store.decrement(`${key}`)]);
  await Promise.all([store.hit('0'), store.hit('exact')]);
  expect(await countsOf(kv)).toEqual([1]);
  await cluster.advance(7_000);
  await store.hit('remembered');
  expect(await countsOf(kv)).toEqual([]);
});

test('works with fake timers, and fails once the Kv is closed', async () => {
  const kv = await openStore({ dir: ':memory:' });
  const store = storeOn(kv);
  vi.useFakeTimers();
  onTestFinished(() => void vi.useRealTimers());
  expect(await store.hit()).toBe(1);
  vi.useRealTimers();
  await vi.waitFor(async () => expect(await countsOf(kv)).toEqual([1]), 20_000);
  await kv.close();
  for (const each of [store, storeOn(kv)]) await expect(each.hit()).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});

test("Fastify's penalty extends the window", async () => {
  const app = fastify();
  onTestFinished(() => app.close());
  const store = createFastifyRateLimitStore(twoViews()[0], { slack: 5 });
  await app.register(fastifyRateLimit, { max: 1, timeWindow: 10_000, store, continueExceeding: true });
  app.get('/', () => 'ok');
  const statuses = [];
  for (const pauseMs of [6_000, 6_000, 11_000, 0]) {
    statuses.push((await app.inject('/')).statusCode);
    await cluster.advance(pauseMs);
  }
  expect(statuses).toEqual([200, 429, 429, 200]);
});

test("Nest's block outlasts the window, and another process learns of it with its first commit", async () => {
  const [a, b] = twoViews().map((kv) => new CoterieThrottlerStorage(kv, { slack: 5 }));
  const isBlocked = async (storage = a!) => (await storage.increment('k', 10_000, 2, 60_000, 'default')).isBlocked;
  expect(await Promise.all([isBlocked(), isBlocked(), isBlocked()])).toEqual([false, false, true]);
  await cluster.advance(30_000);
  expect([await isBlocked(), await isBlocked(b)]).toEqual([true, false]);
  await cluster.advance(20_000);
  expect(await isBlocked(b)).toBe(true);
  await cluster.advance(11_000);
  expect([await isBlocked(), await isBlocked(b)]).toEqual([false, false]);
});

test('gives no new slack just after the end of a window, whose counter may still exist', async () => {
  const [kv] = twoViews();
  const store = storeOn(kv, { windowMs: 1_000 });
  await Promise.all([store.hit(), store.get('k')]);
  await cluster.advance(1_150);
  expect([await store.hit(), await countsOf(kv)]).toEqual([1, [1]]);
});

test('without a quorum, admits the slack, and fails further hits together with its batch', async () => {
  await using own = await createTestCluster({ size: 3 });
  const store = new CoterieRateLimitStore(own.peers[0], { prefix: 'rate-limit/', slack: 1, timeoutMs: 1_000 });
  store.init({ windowMs: 60_000 });
  own.isolate('a');
  expect((await store.increment('k')).totalHits).toBe(1);
  await own.advance(900);
  const failedAt = store.increment('k').catch(() => own.now());
  const sentAt = own.now();
  await own.advance(2_000);
  expect(Number(await failedAt) - sentAt).toBeLessThan(700);
  await expect(store.increment('k')).rejects.toMatchObject({ code: expect.stringMatching(/TIMEOUT|NO_LEADER/) });
});
