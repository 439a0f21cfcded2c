import { IncomingMessage, ServerResponse } from 'node:http';
import { Socket } from 'node:net';
import { isDeepStrictEqual } from 'node:util';
import * as coterie from '../../src/index.js';
import { session, virtualClock, type App } from './app.js';
import type { Scenario, Scenarios } from './run.js';

/** Both processes draw numbers, of which no two may be equal. */
export function unique(open: (app: App) => Promise<() => Promise<number | undefined>>): Scenario {
  return async (run) => {
    const drawn: number[] = [];
    const sources = new Map(await run.both(async (app) => [app, await open(app)] as const));
    const draw = async (app: App) => {
      const n = await app.try(sources.get(app)!);
      run.check(!drawn.includes(n!), 'no number is returned twice');
      return n !== undefined && drawn.push(n);
    };
    await run.both((app) => Promise.all([draw(app), draw(app)]));
    await run.both(draw);
    return async () => {
      for (const app of run.open) await run.eventually('a number is returned', () => draw(app));
    };
  };
}

function limiter(mode: 'exact' | 'leased'): Scenario {
  return async (run) => {
    const options = { name: 'l', rate: 4, perMs: 3_600_000, mode, onUnavailable: 'deny' } as const;
    const limiters = new Map(await run.both((app) => [app, coterie.createRateLimiter(app.kv, options)] as const));
    const take = async (app: App, key: string) => (await app.try(() => limiters.get(app)!.take(key)))?.ok === true;
    let allowed = 0;
    for (let round = 0; round < 3; round++) allowed += (await run.both((app) => take(app, 'k'))).filter(Boolean).length;
    run.check(allowed <= 4, 'the limit holds');
    return async () => {
      for (const app of run.open) await run.eventually('a take is allowed', () => take(app, app.name));
    };
  };
}

/**
 * `a` observes while `b` replaces the holders, so that a gap hides both deletions and new entries. In the end, it must
 * show what a new observer shows.
 */
function observer<T extends { observe(opts: { signal: AbortSignal }): AsyncIterableIterator<unknown> }>(
  open: (app: App) => T,
  hold: (recipe: T) => Promise<AsyncDisposable>,
): Scenario {
  return async (run) => {
    const { a, b } = run;
    const [own, other] = [open(a), open(b)];
    let held = await hold(other);
    let shown: unknown;
    a.consume(
      () => own.observe({ signal: a.signal }),
      (state) => (shown = state),
    );
    for (let round = 0; round < 2; round++) {
      await run.sleep(400);
      // A fault begins only at a call, and a running observer makes none.
      await a.try(() => a.kv.get('k'));
      await held[Symbol.asyncDispose]();
      held = await hold(other);
    }
    return async () => {
      for await (const state of other.observe({ signal: b.signal })) {
        await run.eventually('the observer is correct', () => a.isClosing || isDeepStrictEqual(shown, state));
        break;
      }
      await held[Symbol.asyncDispose]();
    };
  };
}

const registry = ({ kv }: App) => coterie.createRegistry(kv, session);
const register = (app: App, id: string) =>
  app.open(() => registry(app).register({ name: 's', id, address: '127.0.0.1', port: 1 }, { signal: app.signal }));

export const viewScenarios: Scenarios = {
  createCounters: unique(
    async ({ kv }) =>
      () =>
        coterie.createCounters(kv).sequence('s').next(),
  ),

  createIds: unique(async (app) => {
    const ids = await app.open(() => coterie.createIds(app.kv).block('i', { size: 2 }));
    return () => ids!.take();
  }),

  update: unique(
    async ({ kv }) =>
      async () =>
        Number((await kv.update('n', (n) => `${Number(n ?? 0) + 1}`)).value),
  ),

  'createLocks: an observer of a mutex': observer(
    ({ kv }) => coterie.createLocks(kv, session).mutex('m'),
    (mutex) => mutex.acquire(),
  ),
  'createLocks: an observer of a semaphore': observer(
    ({ kv }) => coterie.createLocks(kv, session).semaphore('s', { limit: 2 }),
    (semaphore) => semaphore.acquire(),
  ),
  'createElections: an observer': observer(
    ({ kv }) => coterie.createElections(kv, session).election('e'),
    (election) => election.campaign(),
  ),

  'createRateLimiter: exact': limiter('exact'),
  'createRateLimiter: leased': limiter('leased'),

  async createCache(run) {
    const { a, b } = run;
    let source = 0;
    const [own, other] = await run.both((app) =>
      app.open(() => coterie.createCache(app.kv, { name: 'c', load: () => source })),
    );
    for (const [app, cache] of [
      [b, other],
      [a, own],
      [b, other],
    ] as const) {
      await a.try(() => own!.get('k'));
      source++;
      await app.persist(() => cache!.invalidate('k', { signal: app.signal }));
      await run.sleep(400);
    }
    return async () => {
      if (a.isClosing) return;
      await run.eventually(
        'the new value is cached',
        async () => (await a.try(() => own!.get('k'))) === source && own!.size === 1,
      );
    };
  },

  // A second invalidation of a key would hide the loss of the first.
  async 'createCache: each key is invalidated once'(run) {
    const [{ a, b }, keys, changed] = [run, ['v', 'w', 'x', 'y', 'z'], new Set<string>()];
    const [own, other] = await run.both((app) =>
      app.open(() => coterie.createCache(app.kv, { name: 'c', load: (key) => changed.has(key) })),
    );
    const read = () => Promise.all(keys.map((key) => a.try(() => own!.get(key))));
    await read();
    for (const key of keys) {
      await run.sleep(250);
      changed.add(key);
      await other!.invalidate(key, { signal: b.signal });
    }
    return async () => {
      if (a.isClosing) return;
      // Until it has reconnected, a cache loads every value.
      await a.persist(() => own!.ready());
      await run.eventually('no old value is served', async () => (await read()).every(Boolean));
    };
  },

  async 'createRegistry: an instance'(run) {
    const { a, b } = run;
    const service = await b.open(() => registry(b).service('s'));
    const [kept, drained] = [await register(a, 'kept'), await register(a, 'drained')];
    await a.persist(() => kept!.setStatus('maintenance'));
    await a.persist(() => drained!.drain());
    const shown = () => service!.instances.map(({ id, status }) => `${id} ${status}`).join();
    return () => run.eventually('the view is correct', () => shown() === (a.isClosing ? '' : 'kept maintenance'));
  },

  async 'createRegistry: a caller'(run) {
    const { a, b } = run;
    const service = await a.open(() => registry(a).service('s'));
    const first = await register(b, 'first');
    await a.try(() => service!.ready());
    await first!.drain();
    await register(b, 'second');
    return async () => {
      if (a.isClosing) return;
      await run.eventually(
        'the view is correct',
        () => service!.staleMs === 0 && service!.instances.map(({ id }) => id).join() === 'second',
      );
    };
  },

  async 'createConfig: a client with a slow listener'(run) {
    const { a, b, randomBytes } = run;
    const namespace = ({ kv }: App) =>
      coterie.createConfig(kv, { ...session, randomBytes }).namespace<{ n: number }>('n');
    const publish = async (n: number) => (await namespace(b).draft()).set('n', n).publish({ author: 'b' });
    await publish(1);
    const client = await a.open(() => namespace(a).client({ instanceId: 'a' }));
    const view = await a.open(() => namespace(a).follow());
    let applied = client?.get('n');
    client?.on('n', async (n) => {
      await run.sleep(n === 2 ? 300 : 10);
      applied = n;
    });
    await publish(2);
    await publish(3);
    await run.sleep(500);
    return async () => {
      const versions = async () => (await namespace(b).instances()).map(({ version }) => version).join();
      if (a.isClosing) return run.eventually('the client is not listed', async () => (await versions()) === '');
      await run.eventually(
        'the last release is applied',
        () => applied === 3 && view!.resolve().release?.version === 3,
      );
      if (run.fault !== 'ERR_PERMISSION')
        await run.eventually('the client is listed', async () => (await versions()) === '3');
    };
  },

  async createConfigHandler(run) {
    const { a, b, randomBytes } = run;
    const config = ({ kv }: App) => coterie.createConfig(kv, { ...session, randomBytes });
    const publish = async (n: number) => (await config(b).namespace('n').draft()).set('n', n).publish({ author: 'b' });
    const clock = virtualClock(run.time);
    const handler = await a.open(() => coterie.createConfigHandler(config(a), { prefix: '/config', clock }));
    const get = async () => {
      const request = Object.assign(new IncomingMessage(new Socket()), {
        method: 'GET',
        url: '/config/n',
        complete: true,
      });
      const chunks: unknown[] = [];
      const response = Object.assign(new ServerResponse(request), {
        write: (chunk: unknown) => chunks.push(chunk) > 0,
      });
      handler!(request, response);
      await run.eventually('a request is answered', () => response.writableEnded);
      response.emit('close');
      return chunks.join('');
    };
    for (const n of [1, 2]) await publish(n).then(get);
    return () =>
      run.eventually('the last release is served', async () => a.isClosing || (await get()).includes('"n":2'));
  },

  async 'createConfig: a publisher, and an automatic rollback'(run) {
    const { a, b, randomBytes } = run;
    const namespace = ({ kv }: App) =>
      coterie.createConfig(kv, { ...session, randomBytes }).namespace<{ n: number }>('n');
    const publish = async (app: App, n: number) => (await namespace(app).draft()).set('n', n).publish({ author: 'x' });
    const published = await a.try(() => publish(a, 1));
    const { version } = await publish(b, 2);
    run.check(version === 2 || (published === undefined && version === 1), 'a release is published at most once');
    const draft = (await namespace(b).draft()).set('n', 3);
    await namespace(b).gray.start({ name: 'g', draft, rules: [{ percent: 50 }], author: 'b' });
    const options = { metric: () => 1, above: 0, forMs: 200, intervalMs: 200, author: 'a' };
    const monitor = await a.open(async () => (await namespace(a).gray.open('g')).autoRollback(options));
    const end = await monitor?.done;
    return async () =>
      run.check(
        a.isClosing || end === 'denied' || (await namespace(b).gray.list()).length === 0,
        'the gray is abandoned',
      );
  },
};
