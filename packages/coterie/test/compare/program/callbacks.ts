// What all recipes that run the application's code have in common: its errors, and its end in a closing store.
import * as coterie from 'coterie';
import { session, type App, type Scenarios, type Tours } from './app.js';
import { sleep } from './cluster.js';
import { noteKeys } from './run.js';

type Runner = (app: App, work: () => Promise<unknown>) => unknown;

const locks = ({ kv }: App) => coterie.createLocks(kv, session);
const election = ({ kv }: App, name: string) => coterie.createElections(kv, session).election(name);

/** Each runs the work once, and settles as it does. */
const callers = {
  'a mutex': (app, work) => locks(app).mutex('m').run(work),
  'a reentrant mutex'(app, work) {
    const mutex = locks(app).mutex('r', { reentrant: true });
    return mutex.run(() => mutex.run(work));
  },
  'a semaphore': (app, work) => locks(app).semaphore('s', { limit: 2 }).run(work),
  'a leader': (app, work) => election(app, 'e').runWhileLeader(work),
  'a singleton': ({ kv }, work) => coterie.createSingletons(kv, session).singleton('s', { work }).call('work'),
  'a cache': ({ kv }, load) => coterie.createCache(kv, { name: 'c', load }).get('k'),
  async 'a service'({ kv }, work) {
    const registry = coterie.createRegistry(kv, session);
    await registry.register({ name: 's', id: 'i', address: '127.0.0.1', port: 1 });
    return registry.service('s').call(work);
  },
} satisfies Record<string, Runner>;

/** Each starts the work once, and has to write to the store when that has ended. */
const writers: Readonly<Record<string, Runner>> = {
  'a mutex': callers['a mutex'],
  'a leader': callers['a leader'],
  'a singleton': callers['a singleton'],
  'a job'({ kv }, work) {
    const queue = coterie.createQueue(kv, { name: 'q' });
    queue.process(work, session);
    return queue.add(1, { id: 'j' });
  },
  'a cron run': ({ kv }, work) => coterie.createCron(kv, session).schedule('j', '1 0 0 * * *', work, { tz: 'UTC' }),
  'a request that a hook awaits'(app, work) {
    const request = callers['a mutex'](app, work);
    app.kv.onClose(() => request);
  },
  async 'a job, behind a slow hook and a leader'(app, work) {
    // A session that is newer than the hook would make it wait for the job.
    await election(app, 'first').runWhileLeader(() => undefined);
    void writers['a job']!(app, () => work().then(() => sleep(650)));
    app.kv.onClose(() => sleep(600));
    await election(app, 'e').runWhileLeader(({ signal }) => app.work(signal));
  },
  'a job, beside busy locks'(app, work) {
    const poll = async (at: number) => {
      // Their keys are not recorded, because it is arbitrary which of them exist.
      const mutex = coterie.createLocks(app.kv.namespace('busy/'), session).mutex(`m${at}`);
      for (;;) await mutex.run(() => sleep(at));
    };
    void Promise.allSettled([1, 2, 5].map(poll));
    return writers['a job']!(app, () => work().then(() => sleep(700)));
  },
};

const keepsError =
  (runner: Runner): Tours[string] =>
  async (app) => {
    const thrown = new coterie.CoterieError('ERR_CONFLICT', { message: 'sold out', outcome: 'not-applied', order: 7 });
    const { stack } = thrown;
    try {
      await runner(app, () => Promise.reject(thrown));
    } catch (error) {
      const caught = error as typeof thrown & { order: number };
      app.receive('fields', [caught.code, caught.message, caught.order]);
      app.receive('same stack', caught.stack === stack);
    }
    app.receive('original', [thrown, thrown.retryable, thrown.stack === stack]);
  };

const endsBeforeHook =
  (runner: Runner): Tours[string] =>
  async (a, _, leader) => {
    a.kv.onClose(() => noteKeys(leader, a.recording, 'keys at the hook', 'busy/'));
    await new Promise<void>((started) => {
      const work = () =>
        sleep(100)
          .then(started)
          .then(() => sleep(200));
      void Promise.allSettled([runner(a, work)]);
    });
    await a.steps(() => a.kv.close());
  };

export const callbackTours: Tours = Object.fromEntries([
  ...Object.entries(callers).map(([name, runner]) => [`errors: thrown under ${name}`, keepsError(runner)]),
  ...Object.entries(writers).map(([name, runner]) => [`onClose: the end of ${name}`, endsBeforeHook(runner)]),
]);

export const callbackScenarios: Scenarios = {
  // Without a quorum, a separate wait for each resignation would use up the hooks' time.
  async 'onClose: hooks between leaders'(app) {
    for (let at = 0; at < 8; at++) {
      app.kv.onClose(() => sleep(20).then(() => app.event(`hook ${at}`)));
      void election(app, `${app.name}${at}`).runWhileLeader(({ signal }) => app.work(signal));
      await sleep(50);
    }
    return { call: () => undefined };
  },
};
