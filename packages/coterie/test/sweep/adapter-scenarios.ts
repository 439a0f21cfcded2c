import { promisify } from 'node:util';
import { Server } from 'socket.io';
import { CoterieStore } from '../../src/express-session.js';
import { KeyvCoterie } from '../../src/keyv.js';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from '../../src/rate-limit.js';
import { createAdapter, createChannelAdapter } from '../../src/socket.io.js';
import { coterieDriver } from '../../src/unstorage.js';
import { session, type App } from './app.js';
import type { Scenario, Scenarios } from './run.js';
import { unique } from './view-scenarios.js';

interface TextStore {
  set(value: string): unknown;
  get(): unknown;
  clear(): unknown;
}

/** Calls take effect in their order, also if they are not awaited. */
function ordered(open: (app: App) => TextStore): Scenario {
  return async (run) => {
    const [{ a }, store] = [run, open(run.a)];
    const set = (value: string) => a.try(async () => [await store.set(value)]);
    const [, cleared, written, read] = await Promise.all([
      set('old'),
      a.try(async () => [await store.clear()]),
      set('new'),
      a.try(async () => [await store.get()]),
    ]);
    run.check(!written || !read || read[0] === 'new', 'a read sees the earlier write');
    run.check(run.fault !== 'store close' || (!!cleared && !!written), 'closing completes the writes');
    return async () => {
      run.check(!written || (await open(run.b).get()) === 'new', 'an acknowledged write is stored');
      run.check(a.isClosing || (await set('last')) !== undefined, 'the adapter works after the fault');
    };
  };
}

/** Two Socket.IO servers exchange messages. */
function socketServers(adapterOf: (app: App) => ReturnType<typeof createChannelAdapter>): Scenario {
  return async (run) => {
    const received: string[] = [];
    const servers = await run.both(async (app) => {
      const io = new Server({ adapter: adapterOf(app) });
      io.on('note', (text: string) => received.push(text));
      await app.open(() => io.of('/').adapter);
      return io;
    });
    let sent = 0;
    const exchange = async () => {
      const texts = servers.map((_, at) => `${at} ${++sent}`);
      if (!run.a.isClosing) servers.forEach((io, at) => io.serverSideEmit('note', texts[at]));
      await run.sleep(100);
      return texts.every((text) => received.includes(text));
    };
    for (let round = 0; round < 3; round++) await exchange();
    return async () => {
      if (!run.a.isClosing) await run.eventually('messages arrive both ways', exchange);
      run.check(new Set(received).size === received.length, 'no message arrives twice');
    };
  };
}

const windowMs = 3_600_000;

export const adapterScenarios: Scenarios = {
  KeyvCoterie: ordered(({ kv }) => {
    const store = new KeyvCoterie(kv);
    return { set: (value) => store.set('k', value), get: () => store.get('k'), clear: () => store.clear() };
  }),

  CoterieStore: ordered(({ kv }) => {
    const store = new CoterieStore(kv);
    return {
      set: (value) => promisify(store.set.bind(store))('k', { cookie: {}, ...{ value } }),
      get: async () => ((await promisify(store.get.bind(store))('k')) as { value: string } | null)?.value,
      clear: promisify(store.clear.bind(store)),
    };
  }),

  'coterieDriver: items': ordered(({ kv }) => {
    const driver = coterieDriver(kv);
    return {
      set: (value) => driver.setItem!('k', value, {}),
      get: () => driver.getItem('k'),
      clear: () => driver.clear!('', {}),
    };
  }),

  async 'coterieDriver: a watch'(run) {
    const [{ a, b }, seen] = [run, new Set<string>()];
    const driver = coterieDriver(a.kv);
    await a.open(async () => ({ close: await driver.watch!((_, key) => seen.add(key)) }));
    await Promise.all([a.try(() => driver.getItem('k')), coterieDriver(b.kv).setItem!('first', '', {})]);
    return async () => {
      if (a.isClosing) return;
      await run.eventually('a change is reported', async () => {
        await coterieDriver(b.kv).setItem!('last', '', {});
        return seen.has('last');
      });
      run.check(seen.has('first') || a.logged.length > 0, 'a gap is reported');
    };
  },

  CoterieRateLimitStore: unique(async ({ kv }) => {
    const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' });
    store.init({ windowMs });
    return async () => (await store.increment('k')).totalHits;
  }),

  createFastifyRateLimitStore: unique(async ({ kv }) => {
    const store = new (createFastifyRateLimitStore(kv))({});
    return () =>
      new Promise((resolve, reject) =>
        store.incr('k', (error, hit) => (error ? reject(error) : resolve(hit!.current)), windowMs, 1_000),
      );
  }),

  CoterieThrottlerStorage: unique(async ({ kv }) => {
    const storage = new CoterieThrottlerStorage(kv);
    return async () => (await storage.increment('k', windowMs, 1_000, windowMs, 'default')).totalHits;
  }),

  createAdapter: socketServers((app) => createAdapter(app.kv, session)),
  createChannelAdapter: socketServers((app) => createChannelAdapter(app.kv)),
};
