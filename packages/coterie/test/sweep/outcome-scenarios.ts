import { promisify } from 'node:util';
import { CoterieStore } from '../../src/express-session.js';
import * as coterie from '../../src/index.js';
import { KeyvCoterie } from '../../src/keyv.js';
import { coterieDriver } from '../../src/unstorage.js';
import { session, ttlMs, type App } from './app.js';
import type { Run, Scenario, Scenarios } from './run.js';

/** Makes one call, and compares what its error claims with what the store holds once the fault has ended. */
async function compare(run: Run, call: () => unknown, isStored: () => unknown, isRepeatable = false) {
  let error: Partial<coterie.CoterieError> = {};
  await run.a.try(async () => {
    try {
      await call();
    } catch (thrown) {
      error = thrown as coterie.CoterieError;
      // A singleton's method reports its errors as plain ones, which claim nothing.
      if (thrown instanceof coterie.CoterieError || error.name !== 'CoterieError') throw thrown;
    }
  });
  return async () => {
    await run.sleep(100);
    const [{ code, outcome, retryable }, stored] = [error, Boolean(await isStored())];
    run.check(stored || run.fault !== undefined, 'the call has an effect');
    run.check(outcome !== (stored ? 'not-applied' : 'applied'), `the store contradicts ${code} with ${outcome}`);
    run.check(!stored || !retryable || isRepeatable, `${code} is retryable after a write`);
  };
}

type Callback = (held?: { kv: { put(key: string, value: string): Promise<unknown> } }) => Promise<string>;

/** The callback writes, makes further calls that can fail, and lasts long enough to lose a lease. */
const calling =
  (prepare: (run: Run, fn: Callback) => (() => unknown) | Promise<() => unknown>, isRepeatable = false): Scenario =>
  async (run) => {
    const fn: Callback = async ({ kv } = run.a) => {
      await kv.put('effect', '1');
      await run.a.kv.get('effect');
      await kv.put('effect', '2');
      await run.sleep(run.mayLoseLease ? ttlMs + 100 : 50);
      return 'done';
    };
    return compare(run, await prepare(run, fn), () => run.b.kv.get('effect'), isRepeatable);
  };

const writing =
  <T>(open: (app: App, run: Run) => T, write: (it: T) => unknown, read: (it: T) => unknown): Scenario =>
  (run) =>
    compare(
      run,
      () => write(open(run.a, run)),
      () => read(open(run.b, run)),
    );

const locks = ({ a }: Run) => coterie.createLocks(a.kv, session);

const singleton = (server: 'a' | 'b') =>
  calling(async (run, fn) => {
    const singletons = ({ kv }: App) => coterie.createSingletons(kv, session);
    const served = await run[server].open(() =>
      singletons(run[server]).singleton('s', { book: () => fn(run[server]) }),
    );
    await run.sleep(50);
    const limits = { timeoutMs: 4_000 };
    return () =>
      server === 'a'
        ? served?.call('book', undefined, limits)
        : singletons(run.a).singleton('s').call('book', 0, limits);
  });

export const outcomeScenarios: Scenarios = {
  'outcome: a mutex': calling((run, fn) => () => locks(run).mutex('m').run(fn)),
  'outcome: a semaphore': calling((run, fn) => () => locks(run).semaphore('s', { limit: 2 }).run(fn)),
  'outcome: a reentered mutex': calling((run, fn) => async () => {
    const mutex = locks(run).mutex('m', { reentrant: true });
    let inner: Promise<unknown> | undefined;
    await run.a.try(() => mutex.run(() => (inner = mutex.run(fn))));
    return inner;
  }),
  'outcome: a leader': calling(
    ({ a }, fn) =>
      () =>
        coterie.createElections(a.kv, session).election('e').runWhileLeader(fn),
  ),
  'outcome: a leader that campaigns again': calling(
    ({ a }, fn) =>
      () =>
        coterie.createElections(a.kv, session).election('e').runWhileLeader(fn, { onError: 'retry' }),
  ),
  'outcome: a local singleton': singleton('a'),
  'outcome: a remote singleton': singleton('b'),
  'outcome: a cache loader': calling(async ({ a }, fn) => {
    const cache = await a.open(() => coterie.createCache(a.kv, { name: 'c', load: () => fn() }));
    return () => cache?.get('k');
  }, true),
  'outcome: a service call': calling(async (run, fn) => {
    const { a, b } = run;
    await b.open(() =>
      coterie.createRegistry(b.kv, session).register({ name: 's', id: 'i', address: '127.0.0.1', port: 1 }),
    );
    const service = await a.open(() => coterie.createRegistry(a.kv, session).service('s'));
    let runs = 0;
    const once = () => (run.check(++runs === 1, 'a call that is not idempotent runs once'), fn());
    return () => service?.call(once, { timeoutMs: 1_500 });
  }),
  'outcome: an update': writing(
    ({ kv }) => kv,
    (kv) => kv.update('k', () => 'v'),
    (kv) => kv.get('k'),
  ),
  'outcome: a new job': writing(
    ({ kv }, { randomBytes }) => coterie.createQueue(kv, { name: 'q', randomBytes }),
    (queue) => queue.add(1),
    async (queue) => (await queue.counts()).waiting,
  ),
  'outcome: Keyv': writing(
    ({ kv }) => new KeyvCoterie(kv),
    (store) => store.set('k', 'v'),
    (store) => store.get('k'),
  ),
  'outcome: unstorage': writing(
    ({ kv }) => coterieDriver(kv),
    (driver) => driver.setItem!('k', 'v', {}),
    (driver) => driver.getItem('k'),
  ),
  'outcome: a web session': writing(
    ({ kv }) => new CoterieStore(kv),
    (store) => promisify(store.set.bind(store))('k', { cookie: {} }),
    (store) => promisify(store.get.bind(store))('k'),
  ),
};
