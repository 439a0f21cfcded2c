import { promisify } from 'node:util';
import { CoterieError } from '@coterie/errors';
import { systemWall } from '@coterie/system';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import { createCache } from 'cache-manager';
import session from 'express-session';
import fastify from 'fastify';
import Keyv from 'keyv';
import { Keyv as Keyv6 } from 'keyv6';
import { createStorage } from 'unstorage';
import { afterAll, describe, expect, test, vi } from 'vitest';
import { CallOrder } from '../src/adapters/call-order.js';
import { CoterieStore } from 'coterie/express-session';
import { openPeer } from 'coterie';
import { KeyvCoterie } from 'coterie/keyv';
import { openStore } from 'coterie/mvcc';
import { coterieDriver } from 'coterie/unstorage';

const root = await openStore({ dir: ':memory:' });
afterAll(() => root.close());

let views = 0;
/** The adapters must not depend on the encoding of the view that they are given. */
const view = () => root.namespace(`${views++}/`).withEncoding({ value: 'json' });

test.each([
  ['keyv', (...args: [never, never]) => new KeyvCoterie(...args)],
  ['express-session', (...args: [never, never]) => new CoterieStore(...args)],
  ['unstorage', (...args: [never, never]) => coterieDriver(...args)],
])('%s refuses bad arguments', (_, create) => {
  const bad = [[undefined], [Promise.resolve(root)], [root, 'p/'], [root, { prefix: '' }], [root, { prefx: 'p/' }]];
  for (const args of bad) {
    expect(() => create(...(args as [never, never]))).toThrow(
      expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }),
    );
  }
});

test.each(['ERR_TIMEOUT', 'ERR_NO_LEADER'] as const)('%s rejects the waiting calls, but no later one', async (code) => {
  const order = new CallOrder(root);
  const work = vi.fn(() => Promise.resolve());
  const calls = [
    order.run('write', ['k'], () => Promise.reject(new CoterieError(code, { message: 'down', outcome: 'unknown' }))),
    ...[order.run('read', ['k'], work), order.run('refresh', ['k'], work), order.list(work)],
  ];
  const errors = await Promise.all(calls.map((call) => call.catch((error: unknown) => error)));
  expect(errors).toMatchObject(calls.map((_, at) => ({ code, outcome: at === 0 ? 'unknown' : 'not-applied' })));
  expect(work).not.toHaveBeenCalled();
  await Promise.all([order.run('write', ['k'], work), order.run('read', ['k'], work)]);
  expect(work).toHaveBeenCalledTimes(2);
});

test('sends the writes that were called before close', async () => {
  const kv = await openStore({ dir: ':memory:' });
  const [keyv, sessions] = [new KeyvCoterie(kv), new CoterieStore(kv)];
  await promisify(sessions.set.bind(sessions))('s', { cookie: {} });
  sessions.touch('s', { cookie: {} });
  keyv.get('k').catch(() => undefined);
  const writes = Promise.allSettled([
    ...[promisify(sessions.destroy.bind(sessions))('s'), keyv.set('k', '1')],
    ...[keyv.clear(), keyv.set('k', '2'), keyv.clear(), keyv.delete('k')],
  ]);
  await kv.close();
  expect((await writes).filter(({ status }) => status === 'rejected')).toEqual([]);
});

describe('keyv', () => {
  test('keeps the order of calls that are not awaited', async () => {
    const store = new KeyvCoterie(view());
    const both = (...calls: Promise<unknown>[]) => Promise.all(calls).then((results) => results.at(-1));
    expect(await both(store.set('a', '1'), store.set('a', '2'), store.getMany(['b', 'a']))).toEqual([undefined, '2']);
    expect(await both(store.delete('a'), store.get('a'))).toBeUndefined();
    const calls = [store.set('b', '3'), store.clear(), store.set('c', '4'), store.iterator().next()];
    expect(await both(...calls)).toEqual({ done: false, value: ['c', '4'] });
    const [cleared, waiting] = [store.clear(), store.set('d', 'earlier')];
    await cleared;
    expect(await both(waiting, store.set('d', 'later'), store.get('d'))).toBe('later');
  });

  test('shares commits on a busy key, and never reads a value older than its own write', async () => {
    const store = new KeyvCoterie(view());
    let answered = 0;
    const pairs = Array.from({ length: 200 }, async (_, at) => {
      const [, value] = await Promise.all([store.set('k', `${at}`).then(() => answered++), store.get('k')]);
      return { ahead: Number(value) - at, answered };
    });
    const results = await Promise.all(pairs);
    expect(results.filter(({ ahead }) => !(ahead >= 0))).toEqual([]);
    expect(new Set(results.map((result) => result.answered)).size).toBeLessThan(100);
    expect(await store.get('k')).toBe('199');
  });

  test('clears after an error listener was added and the namespace changed', async () => {
    const store = new KeyvCoterie(view());
    const keyv = new Keyv({ store });
    store.on('error', () => undefined);
    keyv.namespace = 'renamed';
    await keyv.set('k', 1);
    await keyv.clear();
    expect(await keyv.get('k')).toBeUndefined();
  });

  test('serves cache-manager, and the store frees expired values', async () => {
    const kv = view();
    const cache = createCache({ stores: [new Keyv({ store: new KeyvCoterie(kv) })] });
    expect(await cache.wrap('a', () => ({ n: 1 }), 600_000)).toEqual({ n: 1 });
    expect(await cache.mget(['none', 'a'])).toEqual([undefined, { n: 1 }]);
    await cache.set('a', 2, 0.5);
    await vi.waitFor(async () => expect((await kv.range({ all: true }, { countOnly: true })).count).toBe(0), 20_000);
  });

  test('clears and lists only its own namespace under Keyv 6, with the keys of 0.4.0', async () => {
    const kv = view();
    const [users, plain] = [new Keyv6(new KeyvCoterie(kv), { namespace: 'users' }), new Keyv6(new KeyvCoterie(kv))];
    const stored = async () => (await kv.range({ all: true })).entries.map(({ key }) => key);
    await kv.put('keyv//users::ann', { value: 'pro' });
    await Promise.all([users.set('bob', 'free'), plain.set('page', 'html')]);
    const listed: unknown[] = [];
    for await (const entry of plain.iterator()) listed.push(entry);
    await plain.clear();
    expect(await stored()).toEqual(['keyv//users::ann', 'keyv//users::bob']);
    expect([listed, await users.get('ann'), await users.delete('ann')]).toEqual([[['page', 'html']], 'pro', true]);
    await plain.set('page', 'html');
    await users.clear();
    expect(await stored()).toEqual(['keyv//page']);
  });

  test('clears keys that contain :: under Keyv 5 without a namespace', async () => {
    const keyv = new Keyv({ store: new KeyvCoterie(view()), namespace: undefined as never });
    await keyv.set('::1', 'local');
    await keyv.clear();
    expect(await keyv.get('::1')).toBeUndefined();
  });

  test('deletes the old value and warns when cache-manager sets one that is too large', async () => {
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    await using kv = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'cache', solo: true }, logger });
    const cache = createCache({ stores: [new Keyv({ store: new KeyvCoterie(kv) })] });
    await cache.set('page', 'old');
    logger.warn.mockClear();
    await cache.set('page', 'secret'.repeat(200_000));
    expect(await cache.get('page')).toBeUndefined();
    expect(logger.warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('too large'));
    expect(JSON.stringify(logger.warn.mock.calls)).not.toContain('secret');
  });

  test('deletes before later calls when a value is too large, and not after other errors', async () => {
    await using kv = await openStore({ dir: ':memory:', limits: { valueBytes: 1_000 } });
    const store = new KeyvCoterie(kv);
    const large = () => store.set('k', 'é'.repeat(600)).catch((error: unknown) => (error as CoterieError).code);
    expect(await Promise.all([store.set('k', 'old'), large(), store.get('k')])).toEqual([
      true,
      'ERR_TOO_LARGE',
      undefined,
    ]);
    await Promise.all([large(), large(), store.set('k', 'later')]);
    const invalid = () => expect(store.set('k', {} as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
    await invalid();
    expect(await store.get('k')).toBe('later');
    await Promise.all([large(), invalid()]);
    expect(await store.get('k')).toBeUndefined();
  });

  test('clears more than one page, and only its namespace, also without key prefixes', async () => {
    const kv = view();
    const open = (namespace: string) => new Keyv({ store: new KeyvCoterie(kv), namespace, useKeyPrefix: false });
    const [first, second] = [open('a'), open('a/b')];
    await first.setMany(Array.from({ length: 1_100 }, (_, at) => ({ key: `${at}`, value: at })));
    await second.set('7', 'kept');
    await first.clear();
    expect((await kv.range({ all: true }, { countOnly: true })).count).toBe(1);
    expect(await second.get('7')).toBe('kept');
  });
});

describe('express-session', () => {
  const cookie = (ms: number) => ({ expires: new Date(Date.now() + ms) });
  const promised = (store: CoterieStore) => ({
    get: promisify(store.get.bind(store)),
    set: promisify(store.set.bind(store)),
    touch: promisify(store.touch.bind(store)),
    destroy: promisify(store.destroy.bind(store)),
    all: promisify(store.all.bind(store)),
    length: promisify(store.length.bind(store)),
    clear: promisify(store.clear.bind(store)),
  });

  test('touch extends a session, but neither changes its data nor undoes a logout', async () => {
    const kv = view();
    const store = promised(new CoterieStore(kv));
    const [saved, stale] = [
      { user: 'ann', cookie: cookie(100_000) },
      { user: 'old', cookie: cookie(900_000) },
    ];
    await store.set('s', saved);
    await Promise.all([store.touch('s', stale), store.touch('s', stale)]);
    expect(await store.get('s')).toMatchObject({ user: 'ann' });
    expect(await kv.ttl('sessions/s')).toBeGreaterThan(500_000);
    await Promise.all([store.touch('s', stale), store.destroy('s')]);
    expect(await store.get('s')).toBeNull();
  });

  test('keeps the order of calls that are not awaited', async () => {
    const store = promised(new CoterieStore(view()));
    const [saved, later] = [{ user: 'ann', cookie: cookie(100_000) }, cookie(900_000)];
    const calls = [store.set('s', saved), store.touch('s', { cookie: later })];
    saved.user = 'changed after the call';
    const touched = { user: 'ann', cookie: { expires: later.expires.toISOString() } };
    expect(await Promise.all([store.get('s'), store.length(), store.all()])).toEqual([touched, 1, { s: touched }]);
    calls.push(store.clear(), store.set('t', saved));
    expect(await Promise.all([store.get('s'), store.get('t')])).toMatchObject([null, { user: saved.user }]);
    calls.push(store.destroy('t'), store.touch('t', saved));
    expect(await Promise.all([store.get('t'), store.length()])).toEqual([null, 0]);
    await Promise.all(calls);
  });

  test('touch neither shortens a session that it did not load, nor revives an expired one', async () => {
    const kv = view();
    const store = promised(new CoterieStore(kv));
    await store.set('s', { cookie: cookie(100_000) });
    await Promise.all([200_000, 900_000, 300_000].map((ms) => store.touch('s', { cookie: cookie(ms) })));
    await store.touch('s', { cookie: cookie(5_000) });
    expect(await kv.ttl('sessions/s')).toBeGreaterThan(800_000);
    await kv.put('sessions/late', { cookie: { expires: '2020-01-01T00:00:00Z' } });
    await store.touch('late', { cookie: cookie(100_000) });
    expect(await store.get('late')).toBeNull();
  });

  test.each([
    ['an expiry', (at: number) => ({ expires: new Date(4e12 + at) })],
    ['no expiry', () => ({})],
  ])('concurrent touches of a cookie with %s share one write, and later ones write again', async (_, cookieAt) => {
    const kv = view();
    const store = promised(new CoterieStore(kv));
    await store.set('s', { cookie: cookieAt(0) });
    for (const page of [1, 2]) {
      await Promise.all(Array.from({ length: 50 }, (_, at) => store.touch('s', { cookie: cookieAt(50 * page + at) })));
      expect((await kv.get('sessions/s'))?.version).toBe(1 + page);
    }
  });

  describe('with requests in two processes', () => {
    const [hour, month] = [3_600_000, 30 * 86_400_000];
    type Change = (data: session.Session) => unknown;
    const lifetime = (ms: number | undefined) => (data: session.Session) => (data.cookie.maxAge = ms);

    /** Loads the session as the middleware does. The result ends the request without a change of data. */
    async function request(kv: ReturnType<typeof view>, disableTouch = false) {
      const store = new CoterieStore(kv, { disableTouch });
      const data = (await promisify(store.load.bind(store))('s')) as unknown as session.Session;
      return (change?: Change, method: 'touch' | 'set' = 'touch') => {
        change?.(data);
        data.touch();
        return promised(store)[method]('s', data);
      };
    }

    async function begin(maxAge: number) {
      const kv = view();
      const store = promised(new CoterieStore(kv));
      await store.set('s', { cookie: Object.assign(new session.Cookie(), { maxAge }) });
      const stored = async () => ((await store.get('s')) as session.SessionData).cookie;
      return { kv, stored, slow: await request(kv), fast: await request(kv) };
    }

    test.each<[string, number, Change, 'touch' | 'set']>([
      ['a longer lifetime', hour, lifetime(month), 'set'],
      ['a longer lifetime from a touch', hour, lifetime(month), 'touch'],
      ['a shorter lifetime', month, lifetime(hour), 'set'],
      ['a shorter lifetime from a touch', month, lifetime(hour), 'touch'],
      ['a cookie without expiry', month, lifetime(undefined), 'set'],
      ['another attribute', hour, (data) => (data.cookie.sameSite = 'strict'), 'set'],
    ])('a slow request keeps %s', async (_, maxAge, change, method) => {
      const { stored, slow, fast } = await begin(maxAge);
      const before = await stored();
      await fast(change, method);
      const newer = await stored();
      expect(newer).not.toEqual(before);
      await slow();
      expect(await stored()).toEqual(newer);
    });

    test.each([hour, undefined])('saves a session with maxAge %s whose key has expired meanwhile', async (maxAge) => {
      const { kv, fast } = await begin(hour);
      await fast(lifetime(maxAge), 'set');
      const slow = await request(kv);
      await kv.delete('sessions/s');
      await slow(undefined, 'set');
      expect(await kv.get('sessions/s')).toBeDefined();
    });

    test('ignores the save of a copy whose cookie has run out, but deletes a session that was ended', async () => {
      const { kv } = await begin(month);
      const store = promised(new CoterieStore(kv));
      const copy = { cookie: Object.assign(new session.Cookie(), { maxAge: hour }) };
      const before = await kv.get('sessions/s');
      const now = vi.spyOn(systemWall, 'wallMs').mockReturnValue(Date.now() + 2 * hour);
      await Promise.all([store.set('s', copy), store.set('expired', copy)]).finally(() => now.mockRestore());
      expect([await kv.get('sessions/s'), await store.length()]).toEqual([before, 1]);
      copy.cookie.maxAge = 0;
      await store.set('s', copy);
      expect(await store.length()).toBe(0);
    });

    test('disableTouch skips only a request that leaves the cookie unchanged', async () => {
      const { kv } = await begin(hour);
      const [plain, remember] = [await request(kv, true), await request(kv, true)];
      const before = await kv.get('sessions/s');
      await plain();
      expect(await kv.get('sessions/s')).toEqual(before);
      await remember(lifetime(month));
      expect(await kv.ttl('sessions/s')).toBeGreaterThan(2 * hour);
    });

    test('extends a session whose stored cookie lacks the defaults of express-session', async () => {
      const kv = view();
      await kv.put('sessions/s', { cookie: { originalMaxAge: month, ...cookie(hour) } }, { ttlMs: hour });
      await (
        await request(kv)
      )();
      expect(await kv.ttl('sessions/s')).toBeGreaterThan(2 * hour);
    });

    test.each([
      [hour, month],
      [month, hour],
    ])('a request changes the lifetime from %i to %i ms while another extends it', async (from, to) => {
      const { kv, slow, fast } = await begin(from);
      await Promise.all([fast(), slow(lifetime(to))]);
      const graceMs = Math.min(60_000, to / 100);
      const shortfallMs = to + graceMs - (await kv.ttl('sessions/s'))!;
      expect([shortfallMs > -100, shortfallMs < graceMs]).toEqual([true, true]);
    });
  });

  test('lists, counts and clears sessions, and hides one that has outlived its cookie', async () => {
    const kv = view();
    const store = promised(new CoterieStore(kv, { ttlMs: 600_000 }));
    await store.set('browser', { cookie: {} });
    await store.set('over', { cookie: cookie(-1) });
    expect(await kv.ttl('sessions/browser')).toBeLessThanOrEqual(600_001);
    expect(await store.length()).toBe(1);
    await kv.put('sessions/late', { cookie: { expires: '2020-01-01T00:00:00Z' } });
    expect(await store.get('late')).toBeNull();
    expect(await store.all()).toEqual({ browser: { cookie: {} } });
    await store.clear();
    expect(await store.length()).toBe(0);
  });

  test('passes store errors to the callback', async () => {
    const closed = await openStore({ dir: ':memory:' });
    const store = promised(new CoterieStore(closed));
    await closed.close();
    await expect(store.get('s')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  });

  test('serves @fastify/session', async () => {
    const app = fastify();
    await app.register(fastifyCookie);
    const options = { secret: 's'.repeat(32), cookie: { secure: false, maxAge: 600_000 } };
    await app.register(fastifySession, { ...options, store: new CoterieStore(view()) });
    app.get('/', (request) => {
      const session = request.session as { visits?: number };
      return Promise.resolve((session.visits = (session.visits ?? 0) + 1));
    });
    const { name, value } = (await app.inject('/')).cookies[0]!;
    expect((await app.inject({ url: '/', cookies: { [name]: value } })).body).toBe('2');
    await app.close();
  });
});

describe('unstorage', () => {
  test('keeps the order of calls that are not awaited', async () => {
    const storage = createStorage({ driver: coterieDriver(view()) });
    const writes = [storage.setItem('a', 1)];
    const reads = [storage.getItem('a'), storage.getItems(['a']), storage.getKeys()];
    expect(await Promise.all(reads)).toEqual([1, [{ key: 'a', value: 1 }], ['a']]);
    writes.push(storage.removeItem('a'));
    expect(await storage.hasItem('a')).toBe(false);
    writes.push(storage.setItem('b', 2), storage.clear());
    expect(await storage.hasItem('b')).toBe(false);
    await Promise.all(writes);
  });

  test('stores values, bytes and TTLs, and lists and clears keys', async () => {
    const kv = view();
    const storage = createStorage({ driver: coterieDriver(kv, { ttl: 600 }) });
    await storage.setItem('a:one', { n: 1 });
    await storage.setItem('a:two', 'text', { ttl: 0 });
    await storage.setItemRaw('ab', new Uint8Array([0, 255]));
    expect(await kv.ttl('unstorage/a:one')).toBeGreaterThan(300_000);
    expect(await kv.ttl('unstorage/a:two')).toBe(Infinity);
    expect((await storage.getItems(['a:one', 'none'])).map(({ value }) => value)).toEqual([{ n: 1 }, null]);
    expect([...(await storage.getItemRaw<Uint8Array>('ab'))!]).toEqual([0, 255]);
    expect(await storage.getKeys('a')).toEqual(['a:one', 'a:two']);
    await storage.removeItem('a:one');
    expect(await storage.hasItem('a:one')).toBe(false);
    await storage.clear();
    expect(await storage.getKeys()).toEqual([]);
  });

  test("a watch reports other writers' changes, and survives a listener that throws", async () => {
    const kv = view();
    const onWatchError = vi.fn();
    const storage = createStorage({ driver: coterieDriver(kv, { onWatchError }) });
    const seen: string[] = [];
    await storage.watch((event, key) => {
      if (seen.push(`${event} ${key}`) === 1) throw new Error('listener');
    });
    await createStorage({ driver: coterieDriver(kv) }).setItem('k', 1, { ttl: 0.1 });
    await vi.waitFor(() => expect(seen).toEqual(['update k', 'remove k']), 20_000);
    expect(onWatchError).toHaveBeenCalledOnce();
    await storage.dispose();
  });
});
