import { promisify } from 'node:util';
import { NestFactory } from '@nestjs/core';
import type { AnyKv, CronRun } from 'coterie';
import { CoterieStore, type CoterieStoreOptions } from 'coterie/express-session';
import { fastifyCoterie } from 'coterie/fastify';
import { KeyvCoterie } from 'coterie/keyv';
import { CoterieCron, CoterieHealthIndicator, CoterieModule } from 'coterie/nestjs';
import { CoterieRateLimitStore, CoterieThrottlerStorage, createFastifyRateLimitStore } from 'coterie/rate-limit';
import { createAdapter } from 'coterie/socket.io';
import { coterieDriver } from 'coterie/unstorage';
import fastify from 'fastify';
import { Server } from 'socket.io';
import { session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';
import { collect } from './recording.js';

const hourMs = 3_600_000;
const many = Array.from({ length: 100 }, (_, at) => `many:${at}`);
const cookie = (ms: number) => ({ originalMaxAge: ms, expires: new Date(Date.now() + ms) });

function sessions({ kv }: App, options?: CoterieStoreOptions) {
  const store = new CoterieStore(kv, options);
  return (method: 'get' | 'set' | 'touch' | 'destroy' | 'all' | 'length' | 'clear', ...args: unknown[]) =>
    Reflect.apply(promisify(store[method].bind(store) as () => void), store, args) as Promise<unknown>;
}

/** The keys and values as another release would find them, with their TTLs in seconds. */
async function stored({ kv }: App): Promise<unknown> {
  const { entries } = await kv.range({ all: true });
  const seconds = async (key: string) => Math.round(((await kv.ttl(key)) ?? Infinity) / 1_000);
  return Promise.all(entries.map(async ({ key, value }) => [key, value.replace(/\.\d+Z/, ''), await seconds(key)]));
}

function fastifyHits(kv: AnyKv, settings: object, windowMs: number, max: number) {
  const store = new (createFastifyRateLimitStore(kv))(settings);
  return () =>
    new Promise((resolve, reject) => {
      const done: Parameters<typeof store.incr>[1] = (error, hit) =>
        error ? reject(error) : resolve([hit!.current, Math.round((4 * hit!.ttl) / windowMs)]);
      store.incr('k', done, windowMs, max);
    });
}

/** A server with one socket in `room`, which records its packets. A real connection would need real time. */
async function socketServer(app: App): Promise<Server> {
  const io = new Server({ adapter: createAdapter(app.kv, session) });
  const { adapter, sockets } = io.of('/');
  const socket = {
    id: app.name,
    client: { writeToEngine: (packets: unknown) => app.receive('packets', packets) },
    join: (rooms: string[]) => adapter.addAll(app.name, new Set(rooms)),
    leave: (room: string) => adapter.del(app.name, room),
    disconnect: () => app.receive('packets', 'disconnect'),
    ...{ handshake: {}, rooms: new Set(), data: {} },
  };
  sockets.set(app.name, socket as never);
  await socket.join([app.name, 'room']);
  io.on('ask', (answer: (name: string) => void) => answer(app.name));
  app.own(adapter);
  return io;
}

export const adapterScenarios: Scenarios = {
  async CoterieStore(app) {
    const store = sessions(app);
    await store('set', 'ann', { user: 'ann', cookie: cookie(hourMs) });
    return {
      async call() {
        const loaded = (await store('get', 'ann')) as object;
        await store('touch', 'ann', Object.assign(loaded, { cookie: cookie(hourMs) }));
        return loaded;
      },
      change: () => store('set', 'ann', { user: 'renamed', cookie: cookie(hourMs) }),
      state: () => store('all'),
    };
  },

  KeyvCoterie({ kv }) {
    const store = new KeyvCoterie(kv);
    return {
      call: (id, at) => Promise.all([store.set(`k${at % 20}`, id), store.get(`k${at % 20}`)]),
      change: () => store.clear(),
      state: () => collect(store.iterator()),
    };
  },

  async coterieDriver(app) {
    const driver = coterieDriver(app.kv, { onWatchError: (error) => app.receive('errors', error) });
    app.own({ close: await driver.watch!((type, key) => app.receive('watch', `${type} ${key}`)) });
    return {
      call: (id) => Promise.all([driver.setItem!(id, id, {}), driver.getItem(id)]),
      change: () => driver.removeItem!('first', {}),
    };
  },

  CoterieRateLimitStore({ kv }) {
    const store = new CoterieRateLimitStore(kv, { prefix: 'rate-limit/' });
    store.init({ windowMs: hourMs, limit: 50 });
    return { call: () => store.increment('k'), state: () => store.get('k') };
  },

  createFastifyRateLimitStore: (app) => ({ call: fastifyHits(app.kv, {}, hourMs, 50) }),

  CoterieThrottlerStorage({ kv }) {
    const storage = new CoterieThrottlerStorage(kv);
    return {
      call: () => storage.increment('k', hourMs, 50, hourMs, 'n').then((hit) => [hit.totalHits, hit.isBlocked]),
    };
  },

  async createAdapter(app) {
    const io = await socketServer(app);
    return {
      call: (id) => io.to('room').except(app.name).emit('note', id),
      state: () => io.of('/').adapter.serverCount(),
    };
  },

  async fastifyCoterie(app) {
    const server = fastify();
    await server.register(fastifyCoterie, { kv: app.kv, routes: true });
    app.own(server);
    const get = (url: string) => server.inject(url).then(({ statusCode, body }) => [statusCode, body.trim()]);
    return { call: (_, at) => get(at % 10 === 9 ? '/livez' : '/readyz') };
  },

  async CoterieModule(app) {
    class Jobs {
      run({ signal }: CronRun) {
        return app.work(signal);
      }
    }
    CoterieCron('1 0 0 * * *', { name: app.name, tz: 'UTC' })(Jobs.prototype, 'run', {});
    const root = CoterieModule.forRoot({ kv: app.kv });
    const providers = [...root.providers!, Jobs];
    const nest = app.own(
      // eslint-disable-next-line @typescript-eslint/no-unsafe-class-instance-assignment -- Nest's options are a class
      await NestFactory.createApplicationContext({ ...root, providers }, { logger: false, abortOnError: false }),
    );
    const health = nest.get(CoterieHealthIndicator);
    return { call: () => health.isHealthy(), settleMs: 700 };
  },
};

export const adapterTours: Tours = {
  async CoterieStore(app) {
    const [store, untouched] = [sessions(app), sessions(app, { prefix: 'p/', disableTouch: true, ttlMs: 9_000 })];
    await app.steps(
      () => store('get', 'missing'),
      () => store('touch', 'missing', { cookie: cookie(hourMs) }),
      () => Promise.all([store('set', 'default', { cookie: {} }), untouched('set', 's', { cookie: {} })]),
      () => store('set', 's', { n: 1, cookie: cookie(4_000) }).then(() => stored(app)),
      () => sleep(2_000).then(() => store('touch', 's', { n: 2, cookie: cookie(4_000) })),
      () => Promise.all([store('touch', 'default', { cookie: {} }), untouched('touch', 's', { cookie: {} })]),
      () => store('touch', 's', { cookie: cookie(1_000) }).then(() => stored(app)),
      () => Promise.all([store('destroy', 's'), store('touch', 's', { cookie: cookie(hourMs) }), store('get', 's')]),
      () => store('set', 'default', { cookie: cookie(-1) }).then(() => store('length')),
      () => Promise.all(many.map((id) => store('set', id, { cookie: {} }))),
      () => Promise.all([store('length'), store('all')]),
      () => store('clear').then(() => stored(app)),
    );
  },

  async KeyvCoterie(app) {
    const [store, other] = ['many', 'other'].map((namespace) => Object.assign(new KeyvCoterie(app.kv), { namespace }));
    await app.steps(
      () => Promise.all([store!.set('many:ttl', '1', 2_000), other!.set('other:k', '', 0)]),
      () => stored(app),
      () => other!.get('other:k'),
      () => Promise.all(many.map((key) => store!.set(key, key))),
      () => store!.getMany(['missing', ...many]),
      async () => [await store!.delete('many:0'), await store!.delete('many:0')],
      () => store!.set('many:1', 'x'.repeat(5 << 20)),
      () => store!.get('many:1'),
      () => collect(other!.iterator('other')),
      () => Promise.all([store!.set('many:old', ''), store!.clear(), store!.set('many:new', '')]),
      () => stored(app),
    );
  },

  async coterieDriver(app) {
    const driver = coterieDriver(app.kv, { ttl: 60 });
    await driver.watch!((type, key) => app.receive('watch', `${type} ${key}`));
    await app.steps(
      () => Promise.all([undefined, 0, 20].map(async (ttl) => driver.setItem!(`ttl:${ttl}`, '', { ttl }))),
      () => stored(app),
      () =>
        Promise.all(
          ['ttl:0', 'missing']
            .flatMap((key) => [driver.hasItem(key, {}), driver.getItem(key)])
            .map((each) => Promise.resolve(each)),
        ),
      () => Promise.all(many.map(async (key) => driver.setItem!(key, key, {}))),
      () => driver.getItems!(['missing', ...many].map((key) => ({ key }))),
      () => driver.getKeys('ttl:', {}),
      () => Promise.all([driver.clear!('many:', {}), driver.getKeys('', {})]),
      () => driver.dispose!(),
      () => driver.removeItem!('ttl:0', {}),
    );
  },

  async 'CoterieRateLimitStore: and the other stores'(app) {
    const [express, nest] = [
      new CoterieRateLimitStore(app.kv, { prefix: 'rate-limit/' }),
      new CoterieThrottlerStorage(app.kv),
    ];
    express.init({ windowMs: 4_000, limit: 2 });
    await app.steps(
      () => express.decrement('k').then(() => express.get('k')),
      () => Promise.all(['k', 'k', 'k', 'other'].map((key) => express.increment(key))),
      () => express.decrement('k').then(() => express.increment('k')),
      () => express.resetKey('k').then(() => Promise.all([express.get('k'), express.get('other')])),
      () => express.resetAll().then(() => express.get('other')),
    );
    const hits = [
      () => express.increment('k'),
      () => nest.increment('k', 4_000, 2, 5_000, 'n'),
      ...[{}, { continueExceeding: true }, { exponentialBackoff: true }].map((settings, at) =>
        fastifyHits(app.kv.namespace(`${at}/`), settings, 4_000, 2),
      ),
    ];
    for (let second = 0; second < 9; second++) {
      await Promise.all([app.steps(() => Promise.all(hits.map((hit) => hit()))), sleep(1_100)]);
    }
  },

  async createAdapter(a, b) {
    const [io] = await Promise.all([socketServer(a), socketServer(b), sleep(200)]);
    const members = async (room: string) => (await io.in(room).fetchSockets()).map(({ id }) => id);
    await a.steps(
      () => io.emit('binary', Buffer.from([1, 2])),
      () => io.local.emit('local'),
      () => io.to('empty').emit('unheard'),
      () => io.serverSideEmitWithAck('ask'),
      () => io.in('b').socketsJoin('new'),
      () => members('new'),
      () => io.in('b').socketsLeave('room'),
      () => members('room'),
      () => io.in('new').disconnectSockets(),
      () => sleep(100).then(() => b.closeRecipes()),
      () => members('new'),
    );
  },
};
