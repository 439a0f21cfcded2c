// Overlapping requests in three stores, on a virtual clock. After each step, the session must end between `maxAge` and
// `maxAge` plus the grace after its last request.
import { once } from 'node:events';
import http from 'node:http';
import type { AddressInfo } from 'node:net';
import { promisify } from 'node:util';
import { SeededRandom } from '@coterie/raft/testing';
import { systemWall } from '@coterie/system';
import express from 'express';
import session from 'express-session';
import { expect, onTestFinished, test, vi } from 'vitest';
import { CoterieStore } from 'coterie/express-session';
import { createTestCluster } from 'coterie/testing';

const seed = Number(process.env.COTERIE_SESSION_SEED ?? 1);
const steps = Number(process.env.COTERIE_SESSION_STEPS ?? 400);
const [hour, ttlMs] = [3_600_000, 40_000];
const graceOf = (lifetimeMs: number) => Math.min(60_000, lifetimeMs / 100);

type Data = session.Session & { value?: number };
type Act = (data: Data) => unknown;

async function startSite(maxAge: number | undefined) {
  const cluster = await createTestCluster({ size: 1 });
  const kv = cluster.peers[0];
  vi.useFakeTimers({ toFake: ['Date'] });
  vi.spyOn(systemWall, 'wallMs').mockImplementation(() => Date.now());
  const stores: CoterieStore[] = [];
  let app: express.Express;
  /** Replaces all processes, as a deployment does. */
  function deploy(ttlMs: number): void {
    app = express();
    for (const at of [0, 1, 2]) {
      const store = (stores[at] = new CoterieStore(kv, { ttlMs }));
      const options = { store, secret: 's', resave: false, saveUninitialized: false, cookie: { maxAge } };
      app.use(`/${at}`, session(options), (request, response) => server.emit('loaded', request.session, response));
    }
  }
  deploy(ttlMs);
  const server = http.createServer((request, response) => void app(request, response)).listen(0, '127.0.0.1');
  onTestFinished(async () => {
    server.close().closeAllConnections();
    vi.useRealTimers();
    vi.restoreAllMocks();
    await cluster.close();
  });
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  return {
    kv,
    stores,
    deploy,
    async wait(ms: number) {
      vi.setSystemTime(Date.now() + ms);
      await cluster.advance(ms);
    },
    /** Starts a request, and returns when its session is loaded. */
    async load(cookie = '', store = 0) {
      const request = http.get({ host: '127.0.0.1', port, path: `/${store}`, headers: { cookie } });
      request.on('error', () => undefined);
      const [data, response] = (await once(server, 'loaded')) as [Data, http.ServerResponse];
      const finish = async (act?: Act) => {
        await act?.(data);
        response.end();
        const [answer] = (await once(request, 'response')) as [http.IncomingMessage];
        await once(answer.resume(), 'end');
        return answer.headers['set-cookie']?.[0]?.split(';')[0];
      };
      return { data, finish };
    },
  };
}

const save = (data: Data) => promisify(data.save.bind(data))();

test.for([2_000, 30_000, undefined])('a session with maxAge %s ends within its grace', async (maxAge) => {
  const { kv, stores, deploy, wait, load } = await startSite(maxAge);
  const random = new SeededRandom(seed);
  const pick = <T>(choices: readonly T[]): T => choices[Math.floor(random.next() * choices.length)]!;
  const history = [`COTERIE_SESSION_SEED=${seed}`];
  const seen = { skipped: 0, extended: 0, inGrace: 0, ended: 0 };
  let open: Awaited<ReturnType<typeof load>>[] = [];
  let model = { id: '', cookie: '', lifetimeMs: 0, lastMs: -Infinity, value: 0 };
  const dueInMs = () => model.lastMs + model.lifetimeMs - Date.now();
  const entry = () => kv.get(`sessions/${model.id}`);

  async function login(): Promise<void> {
    deploy(ttlMs);
    const { data, finish } = await load();
    const cookie = (await finish((data) => (data.value = 1)))!;
    model = { id: data.id, cookie, lifetimeMs: maxAge ?? ttlMs, lastMs: Date.now(), value: 1 };
    open = [];
  }

  /** @returns whether the session is alive */
  async function check(): Promise<boolean> {
    const why = history.slice(-15).concat(history[0]!).join('\n');
    const found = (await promisify(stores[0]!.get.bind(pick(stores)))(model.id)) as Data | null;
    const latestMs = dueInMs() + graceOf(model.lifetimeMs);
    if (dueInMs() > 0) expect(found?.value, why).toBe(model.value);
    // A key is deleted a moment after its TTL, and only a cookie with an expiry hides it until then.
    if (latestMs < (maxAge === undefined ? -1_000 : 0)) expect(found, why).toBeNull();
    if (found === null || latestMs <= 0) return false;
    const keyMs = (await kv.ttl(`sessions/${model.id}`))!;
    expect(keyMs, why).toBeGreaterThanOrEqual(dueInMs());
    expect(keyMs, why).toBeLessThanOrEqual(Math.max(latestMs, 100) + 1);
    // The application never sees the grace as a longer lifetime, or a live session as an expired one.
    const store = pick(stores);
    const { cookie } = (await promisify(store.load.bind(store))(model.id)) as unknown as Data;
    if (maxAge !== undefined)
      expect([cookie.maxAge! > 0, cookie.maxAge! <= model.lifetimeMs], why).toEqual([true, true]);
    expect(
      Object.keys(found.cookie).filter((name) => !(name in new session.Cookie())),
      why,
    ).toEqual([]);
    return true;
  }

  const actions = {
    load: async () => open.push(await load(model.cookie, pick([0, 1, 2]))),
    pause: () => wait(Math.ceil(random.next() * graceOf(model.lifetimeMs) * pick([0.3, 0.3, 1, 3]))),
    idle: () => wait(Math.max(1, Math.ceil(dueInMs() + graceOf(model.lifetimeMs) * pick([-2, -0.5, -0.1, 0.5, 1.1])))),
    async touch() {
      const before = await entry();
      if (dueInMs() <= 0) seen.inGrace++;
      await Promise.all(open.splice(0, pick([1, 1, 3])).map(({ finish }) => finish()));
      seen[(await entry())!.version === before!.version ? 'skipped' : 'extended']++;
      model.lastMs = Date.now();
    },
    async returnLate() {
      await wait(Math.max(1, Math.ceil(dueInMs() + graceOf(model.lifetimeMs) / 10)));
      if (!(await check())) return;
      await actions.load();
      await actions.touch();
    },
    async change() {
      const isSavedFirst = random.chance(0.5);
      await open.pop()!.finish((data) => ((data.value = ++model.value), isSavedFirst && save(data)));
      model.lastMs = Date.now();
    },
    // As a WebSocket does. Only a cookie without an expiry is extended by it.
    async saveWithoutRequest() {
      const store = pick(stores);
      const data = (await promisify(store.load.bind(store))(model.id)) as unknown as Data;
      await wait(Math.floor(random.next() * Math.max(0, Math.min(dueInMs(), graceOf(model.lifetimeMs)))));
      await save(Object.assign(data, { value: ++model.value }));
      if (maxAge === undefined) model.lastMs = Date.now();
    },
    // As an administrator's script does, which knows nothing of Express.
    async editStored() {
      await Promise.all(open.splice(0).map(({ finish }) => finish().then(() => (model.lastMs = Date.now()))));
      const found = structuredClone(await promisify(stores[0]!.get.bind(pick(stores)))(model.id)) as Data;
      await promisify(stores[0]!.set.bind(pick(stores)))(model.id, Object.assign(found, { value: ++model.value }));
      if (maxAge === undefined) model.lastMs = Date.now();
    },
    async changeLifetime() {
      await Promise.all(open.splice(0).map(({ finish }) => finish()));
      const lifetimeMs = (maxAge ?? ttlMs) * pick([0.5, 1, 2]);
      if (maxAge === undefined) deploy(lifetimeMs);
      await (await load(model.cookie)).finish((data) => maxAge !== undefined && (data.cookie.maxAge = lifetimeMs));
      Object.assign(model, { lifetimeMs, lastMs: Date.now() });
    },
  };
  const always = ['load', 'load', 'load', 'pause', 'pause', 'pause', 'saveWithoutRequest'] as const;
  const rare = ['idle', 'returnLate', 'changeLifetime', 'editStored'] as const;

  await login();
  for (let step = 0; step < steps; step++) {
    const ends = open.length > 0 ? (['touch', 'touch', 'touch', 'touch', 'change'] as const) : [];
    const name = random.chance(0.15) ? pick(rare) : pick([...always, ...ends]);
    history.push(`${name}, ${dueInMs()} ms before the end, with ${open.length} open requests`);
    await actions[name]();
    if (await check()) continue;
    seen.ended++;
    await login();
  }
  expect(Math.min(...Object.values(seen)), JSON.stringify(seen)).toBeGreaterThan(0);
});

test.for([hour, undefined])(
  'a touch within the grace makes no call, and a later one only a put: %s',
  async (maxAge) => {
    const { kv, wait, load } = await startSite(maxAge);
    const cookie = await (await load()).finish((data) => (data.value = 1));
    async function callsOfTouchAfter(ms: number): Promise<string[]> {
      await wait(ms);
      const { finish } = await load(cookie, 1);
      const methods = ['get', 'put', 'update', 'txn', 'ttl'] as const;
      const view = Object.getPrototypeOf(kv.namespace('any/')) as typeof kv;
      const spies = methods.map((method) => vi.spyOn(view, method));
      await finish();
      const calls = methods.flatMap((method, at) => spies[at]!.mock.calls.map(() => method));
      for (const spy of spies) spy.mockRestore();
      return calls;
    }
    const graceMs = graceOf(maxAge ?? ttlMs);
    expect(await callsOfTouchAfter(graceMs)).toEqual([]);
    expect(await callsOfTouchAfter(1)).toEqual(['put']);
    expect(await callsOfTouchAfter(graceMs)).toEqual([]);
  },
);

test('a touch that makes no call lets Express send its response in one write', async () => {
  const { stores, load } = await startSite(hour);
  const cookie = await (await load()).finish((data) => (data.value = 1));
  const { data } = await load(cookie);
  const done = vi.fn();
  stores[0]!.touch(data.id, data.touch(), done);
  expect(done.mock.calls).toEqual([[null]]);
});

test('a request whose own copy has run out saves its data in a session that others have extended', async () => {
  const { kv, wait, load } = await startSite(2_000);
  const cookie = await (await load()).finish((data) => (data.value = 1));
  await wait(1_500);
  const slow = await load(cookie, 1);
  await (await load(cookie, 2)).finish();
  await wait(600);
  await save(Object.assign(slow.data, { value: 2 }));
  expect([(await load(cookie)).data.value, await kv.ttl(`sessions/${slow.data.id}`)]).toEqual([2, 1_420]);
});

test('the grace is at most a minute', async () => {
  const { kv, load } = await startSite(24 * hour);
  const { data, finish } = await load();
  await finish((data) => (data.value = 1));
  expect(await kv.ttl(`sessions/${data.id}`)).toBe(24 * hour + 60_000);
});

// A thousand years are more than the longest TTL, so the key must lose the one that it has.
test.for([
  [10, 'alone'],
  [10, 'after a concurrent save'],
  [1_000, 'alone'],
  [1_000, 'after a concurrent save'],
] as const)('a touch extends an hour to %i years: %s', async ([years, when]) => {
  const { kv, wait, load } = await startSite(hour);
  const lifetimeMs = years * 365 * 24 * hour;
  const cookie = await (await load()).finish((data) => (data.value = 1));
  const remembered = await load(cookie, 1);
  if (when !== 'alone') await (await load(cookie, 2)).finish((data) => (data.value = 2));
  await remembered.finish((data) => (data.cookie.maxAge = lifetimeMs));
  expect(await kv.ttl(`sessions/${remembered.data.id}`)).toBeGreaterThanOrEqual(lifetimeMs);
  await wait(1_000);
  const { data } = await load(cookie);
  expect([data.value, data.cookie.maxAge]).toEqual([when === 'alone' ? 1 : 2, lifetimeMs - 1_000]);
});

test('an application that keeps its deadline with each request does not gain a grace each time', async () => {
  const { kv, wait, load } = await startSite(hour);
  const first = await load();
  const cookie = await first.finish((data) => (data.value = 1));
  for (let request = 0; request < 20; request++) {
    await wait(request % 2 === 0 ? 50 : 950);
    await (await load(cookie)).finish((data) => (data.cookie.maxAge = Number(data.cookie.maxAge)));
  }
  expect(await kv.ttl(`sessions/${first.data.id}`)).toBeLessThanOrEqual(hour - 10_000 + graceOf(hour));
});
