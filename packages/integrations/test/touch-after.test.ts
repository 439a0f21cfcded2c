import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { systemWall } from '@coterie/system';
import fastifyCookie from '@fastify/cookie';
import fastifySession from '@fastify/session';
import express from 'express';
import session from 'express-session';
import fc from 'fast-check';
import fastify from 'fastify';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { CoterieStore } from 'coterie/express-session';
import { openStore } from 'coterie/mvcc';
import { createTestCluster } from 'coterie/testing';

const minute = 60_000;
const hour = 60 * minute;
const secret = 's'.repeat(32);

const promised = (store: CoterieStore) => ({
  get: promisify(store.get.bind(store)),
  set: promisify(store.set.bind(store)),
  touch: promisify(store.touch.bind(store)),
  destroy: promisify(store.destroy.bind(store)),
  clear: promisify(store.clear.bind(store)),
});

test.each([-1, NaN, '5', null])('refuses touchAfterMs: %s', async (touchAfterMs) => {
  await using kv = await openStore({ dir: ':memory:' });
  expect(() => new CoterieStore(kv, { touchAfterMs } as never)).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument: 'touchAfterMs' }),
  );
});

test.each([0, minute])('generated calls take effect in their order, with touchAfterMs: %i', async (touchAfterMs) => {
  await using kv = await openStore({ dir: ':memory:' });
  const call = fc.record({
    kind: fc.constantFrom('set', 'set', 'set', 'set in Express', 'touch', 'get', 'destroy', 'clear'),
    id: fc.constantFrom('a', 'a', 'b'),
    user: fc.constantFrom('ann', 'bob'),
    then: fc.constantFrom('go on', 'go on', 'yield', 'await'),
  });
  let runs = 0;
  const property = fc.asyncProperty(fc.array(call, { maxLength: 12, size: 'max' }), async (calls) => {
    const store = promised(new CoterieStore(kv, { prefix: `${runs++}/`, touchAfterMs }));
    const userOf = async (id: string) => ((await store.get(id)) as { user: string } | null)?.user;
    const states = [new Map<string, string>()];
    const results: Promise<unknown>[] = [];
    for (const [at, { kind, id, user, then }] of calls.entries()) {
      const state = new Map(kind === 'clear' ? [] : states.at(-1));
      const data = { cookie: { expires: new Date(4e12 + at) }, user };
      if (kind === 'destroy') state.delete(id);
      if (kind.startsWith('set')) state.set(id, user);
      states.push(state);
      const start = {
        set: () => store.set(id, data),
        'set in Express': () => store.set(id, Object.assign(Object.create(session.Session.prototype), data)),
        touch: () => store.touch(id, data),
        // A read may see a later write, but no earlier state.
        get: () => userOf(id).then((seen) => expect(states.slice(at).map((each) => each.get(id))).toContain(seen)),
        destroy: () => store.destroy(id),
        clear: () => store.clear(),
      };
      results.push(start[kind]());
      if (then !== 'go on') await (then === 'await' ? results.at(-1) : undefined);
    }
    await Promise.all(results);
    for (const id of ['a', 'b']) expect(await userOf(id)).toBe(states.at(-1)!.get(id));
  });
  await fc.assert(property, { numRuns: 400 });
});

test('closing finishes a save that waits for its read, also behind a clear', async () => {
  const kv = await openStore({ dir: ':memory:' });
  const [plain, cleared] = ['a/', 'b/'].map((prefix) => promised(new CoterieStore(kv, { prefix, touchAfterMs: hour })));
  const calls = Promise.all([plain!.set('s', { cookie: {} }), cleared!.clear(), cleared!.set('s', { cookie: {} })]);
  await kv.close();
  await calls;
});

interface Site {
  readonly store: CoterieStore;
  readonly maxAge: number | undefined;
}
type Visited = { user?: string; cookie: { maxAge?: number | undefined } };
type Get = (path: string, cookie: string) => Promise<{ body: string; cookie: string | undefined }>;

function visit(data: Visited, path: string): string {
  if (path.startsWith('/login/')) data.user = path.slice('/login/'.length);
  if (path === '/shorten') data.cookie.maxAge = 50 * minute;
  return data.user ?? 'nobody';
}

async function expressSite({ store, maxAge }: Site, options: session.SessionOptions | object): Promise<Get> {
  const app = express();
  app.use(session({ store, secret, resave: false, saveUninitialized: false, cookie: { maxAge }, ...options }));
  app.use((request, response) => response.end(visit(request.session as Visited, request.path)));
  const server = app.listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  return async (path, cookie) => {
    const { port } = server.address() as AddressInfo;
    const response = await fetch(`http://127.0.0.1:${port}${path}`, { headers: { cookie } });
    return { body: await response.text(), cookie: response.headers.getSetCookie()[0] };
  };
}

async function fastifySite({ store, maxAge }: Site, rolling: boolean): Promise<Get> {
  const app = fastify();
  onTestFinished(() => app.close());
  await app.register(fastifyCookie);
  await app.register(fastifySession, { store, secret, rolling, cookie: { secure: false, ...(maxAge && { maxAge }) } });
  app.get('/*', (request) => visit(request.session as Visited, request.url));
  return async (url, cookie) => {
    const { body, headers } = await app.inject({ url, headers: { cookie } });
    return { body, cookie: headers['set-cookie']?.toString() };
  };
}

/** A user who has logged in. Sessions last an hour. */
async function loggedIn(open: (site: Site) => Promise<Get>, maxAge: number | undefined, touchAfterMs: number) {
  const cluster = await createTestCluster({ size: 1 });
  const kv = cluster.peers[0];
  vi.useFakeTimers({ toFake: ['Date'] });
  vi.spyOn(systemWall, 'wallMs').mockImplementation(() => Date.now());
  onTestFinished(async () => {
    vi.useRealTimers();
    vi.restoreAllMocks();
    await cluster.close();
  });
  const get = await open({ store: new CoterieStore(kv, { touchAfterMs, ttlMs: hour }), maxAge });
  const cookie = (await get('/login/ann', '')).cookie!.split(';')[0]!;
  return {
    kv,
    writes: async () => (await kv.range({ all: true })).entries[0]!.version,
    async visitAfter(ms: number, path = '/') {
      vi.setSystemTime(Date.now() + ms);
      await cluster.advance(ms);
      return (await get(path, cookie)).body;
    },
  };
}

describe.each<[string, (site: Site) => Promise<Get>]>([
  ['Express', (site) => expressSite(site, {})],
  ['Express with rolling', (site) => expressSite(site, { rolling: true })],
  ['Express with resave', (site) => expressSite(site, { resave: true })],
  ['Fastify with rolling', (site) => fastifySite(site, true)],
])('%s', (_, open) => {
  test.each([hour, undefined])('extends a session with maxAge %s once in touchAfterMs', async (maxAge) => {
    const { visitAfter, writes } = await loggedIn(open, maxAge, 10 * minute);
    const seen = [];
    for (let request = 0; request < 6; request++) seen.push(`${await visitAfter(4 * minute)} ${await writes()}`);
    expect(seen).toEqual(['ann 1', 'ann 1', 'ann 2', 'ann 2', 'ann 2', 'ann 3']);
    await Promise.all(Array.from({ length: 10 }, () => visitAfter(0)));
    expect([await writes(), await visitAfter(hour + minute)]).toEqual([3, 'nobody']);
  });

  test.each([hour, undefined])('keeps an active user with maxAge %s, however long touchAfterMs is', async (maxAge) => {
    const { visitAfter } = await loggedIn(open, maxAge, Infinity);
    for (let request = 0; request < 6; request++) expect(await visitAfter(29 * minute)).toBe('ann');
  });

  test('stores changes of the data and of the cookie at once', async () => {
    const { visitAfter } = await loggedIn(open, hour, 20 * minute);
    await visitAfter(minute, '/login/bob');
    expect(await visitAfter(0)).toBe('bob');
    await visitAfter(15 * minute, '/shorten');
    expect([await visitAfter(49 * minute), await visitAfter(51 * minute)]).toEqual(['bob', 'nobody']);
  });
});

test('Fastify without rolling saves only changes', async () => {
  const { visitAfter, writes } = await loggedIn((site) => fastifySite(site, false), hour, 10 * minute);
  expect([await visitAfter(20 * minute), await writes()]).toEqual(['ann', 1]);
  await visitAfter(0, '/login/bob');
  expect([await visitAfter(0), await writes()]).toEqual(['bob', 2]);
});

test('an Express request reads its session once, whether it changes it or not', async () => {
  const { kv, visitAfter } = await loggedIn((site) => expressSite(site, {}), hour, 10 * minute);
  const get = vi.spyOn(Object.getPrototypeOf(kv.namespace('any/')) as typeof kv, 'get');
  await visitAfter(minute);
  await visitAfter(minute, '/login/bob');
  expect(get).toHaveBeenCalledTimes(2);
});

test('a save that shortens the expiry is written, and a session without any end is not rewritten', async () => {
  await using kv = await openStore({ dir: ':memory:' });
  const store = promised(new CoterieStore(kv, { touchAfterMs: hour, ttlMs: Infinity }));
  for (const ms of [0, 1, -1]) await store.set('s', { cookie: { expires: new Date(4e12 + ms) } });
  for (let save = 0; save < 2; save++) await store.set('t', { cookie: {} });
  expect((await kv.range({ all: true })).entries.map(({ version }) => version)).toEqual([2, 1]);
});
