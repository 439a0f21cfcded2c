import * as coterie from '../../src/index.js';
import { session, type App } from './app.js';
import { clockWarningsOf } from './clock-scenarios.js';
import { holders } from './holder-scenarios.js';
import type { Run, Scenario, Scenarios } from './run.js';

/** The body of a handler. It is created before the recipe that calls it. */
type Body = (run: Run) => (app: App) => Promise<(signal: AbortSignal) => Promise<unknown>>;

const dayMs = 86_400_000;

const plain: Body = (run) => async () => (signal) => run.sleep(200, signal);

/** Each of these recipes is first used inside the handler, and again after a pause that ignores the signal. */
const nested: Body = (run) => {
  const work = holders(run);
  return async (app) => {
    const cache = await app.open(() => coterie.createCache(app.kv, { name: 'c', load: (key) => key }));
    const ids = await app.open(() => coterie.createIds(app.kv).block('i', { size: 1 }));
    const mutex = coterie.createLocks(app.kv, session).mutex('m');
    return async (signal) => {
      for (const key of ['x', 'y']) {
        await Promise.all([
          cache!.get(key),
          ids!.take({ timeoutMs: 1_000 }),
          mutex.run(work, { timeoutMs: 1_000 }),
        ]).catch((error: unknown) => {
          run.check(
            run.fault !== 'store close' || String(error).includes('mutex'),
            'recipes outlive the work that uses them',
          );
          throw error;
        });
      }
      signal.throwIfAborted();
    };
  };
};

/** Fails before its signal aborts, as if the application had closed a database together with the store. */
const fragile: Body = (run) => async (app) => async (signal) => {
  await run.sleep(200, signal);
  if (app.isClosing && run.fault === 'store close') throw new Error('the database is closed');
};

const isGraceful = ({ fault }: Run) => fault === undefined || fault === 'store close' || fault === 'recipe close';

/** Only `a` has the job when its one run is due. */
function dailyJob(claim: 'before' | 'after', body: Body): Scenario {
  return async (run) => {
    const [count, bodyOf] = [{ started: 0, done: 0 }, body(run)];
    const schedule = async (app: App) => {
      const work = await bodyOf(app);
      const handler = async ({ signal }: { signal: AbortSignal }) => {
        run.check(!signal.aborted, 'no run starts only to be aborted');
        count.started++;
        await work(signal);
        count.done++;
      };
      const options = { claim, tz: 'UTC', signal: app.signal };
      return app.open(() => coterie.createCron(app.kv, session).schedule('daily', '0 3 * * *', handler, options));
    };
    await (await schedule(run.b))!.close();
    await schedule(run.a);
    await run.sleep(1_200);
    return async () => {
      if (!run.a.isClosing && !run.mayLoseLease) await run.eventually('the run starts in a', () => count.started > 0);
      const job = (await schedule(run.b))!;
      if (run.fault === 'clock ahead' && Number(job.next()) > run.b.wallNow() + dayMs)
        return run.eventually('a run of a later day is reported', () => clockWarningsOf(run.b).length > 0);
      await run.eventually('the run is recorded', async () => (await job.history()).length === 1);
      if (claim === 'before')
        run.check(count.started === 1 || (run.mayLoseLease && count.started === 0), `one start, not ${count.started}`);
      else if (body === plain || isGraceful(run)) run.check(count.done > 0, 'an interrupted run is repeated');
      if (!run.mayLoseLease && !run.fault?.startsWith('ERR_'))
        run.check(count.done <= 1, 'a finished run is not repeated');
    };
  };
}

function jobQueue(body: Body, jobs: readonly string[]): Scenario {
  return async (run) => {
    const [{ a, b, randomBytes }, bodyOf] = [run, body(run)];
    const queueOf = ({ kv }: App) =>
      coterie.createQueue<string>(kv, { name: 'q', attempts: 20, backoff: 300, randomBytes });
    const work = async (app: App) => {
      const inner = await bodyOf(app);
      const handler = async (job: coterie.QueueJob<string>) => {
        if (job.data === 'flaky' && job.attempt === 1) throw new Error('bug in the job');
        if (isGraceful(run)) run.check(job.attempt === (job.data === 'flaky' ? 2 : 1), 'closing uses up no attempt');
        await inner(job.signal);
        if (job.data === 'slow') await run.sleep(1_200, job.signal);
        else await job.complete({ success: [app.kv.op.add(job.data, 1)] });
      };
      return app.open(() => queueOf(app).process(handler, { ...session, concurrency: 2, closeTimeoutMs: 500 }));
    };
    await queueOf(b).addBulk(jobs.map((data) => ({ data })));
    let hasEnded = false;
    const worker = await work(a);
    void a.try(() => worker?.closed).then(() => (hasEnded = true));
    await run.sleep(2_000);
    const added = await a.try(() => queueOf(a).add('own', { id: 'own' }));
    return async () => {
      run.check(!hasEnded || a.isClosing || run.fault === 'ERR_PERMISSION', 'the worker goes on');
      await queueOf(b).add('last');
      let successor: unknown;
      await run.eventually('all jobs are done', async () => {
        if (hasEnded) successor ??= await work(b);
        return Object.values(await queueOf(b).counts()).every((count) => count === 0);
      });
      for (const key of [...jobs.filter((job) => job !== 'slow'), 'last', ...(added ? ['own'] : [])])
        run.check((await b.kv.get(key))?.value === '1', `the effect of the job '${key}' is applied once`);
      if (jobs.includes('flaky'))
        run.check([a.logged, b.logged].join().includes('bug in the job'), 'the exception is logged');
    };
  };
}

function topic(group: string | undefined): Scenario {
  return async (run) => {
    const [{ a, b, randomBytes }, received] = [run, [] as number[]];
    const topicOf = ({ kv }: App) => coterie.createTopics(kv, { randomBytes }).topic<number>('t');
    const options = { from: 'earliest', ...(group && { group, ackTimeoutMs: 1_500, maxAttempts: 20 }) } as const;
    const subscribe = (app: App) =>
      app.consume(
        () => {
          if (group === undefined) received.length = 0;
          return topicOf(app).subscribe({ ...options, signal: app.signal });
        },
        async (message) => {
          if (group !== undefined && message.data === 2 && message.attempt === 1) return message.nack();
          received.push(message.data);
          return message.ack();
        },
      );
    await topicOf(b).publish(1);
    subscribe(a);
    await run.sleep(100);
    await topicOf(b).publish(2);
    await run.sleep(100);
    return async () => {
      if (a.isClosing) subscribe(b);
      await topicOf(run.open[0]!).publish(3);
      await run.eventually('all messages arrive', () => new Set(received).size === 3);
      if (group === undefined) run.check(received.join() === '1,2,3', 'messages arrive once, in order');
      if (run.fault === 'ERR_NO_SPACE' && a.connection.refusals > 1)
        run.check(/"topic":"t","group":"g","code":"ERR_NO_SPACE"/.test(a.logged.join()), 'a full store is reported');
    };
  };
}

export const workScenarios: Scenarios = {
  'createCron: at most once': dailyJob('before', plain),
  'createCron: at least once': dailyJob('after', plain),
  'createCron: a run uses a cache, ids and a lock': dailyJob('after', nested),

  async 'createCron: a frequent job that throws'(run) {
    const [{ a }, started, ended] = [run, [] as string[], [] as string[]];
    const handler = ({ id }: { id: string }) => {
      run.check(!started.includes(id), 'a run starts once');
      started.push(id);
      throw new Error('bug in the run');
    };
    const job = await a.open(() =>
      coterie.createCron(a.kv, session).schedule('often', '* * * * * *', handler, { signal: a.signal }),
    );
    a.consume(
      () => job!.runs(),
      ({ id }) => ended.push(id),
    );
    await run.sleep(700);
    return async () => {
      if (a.isClosing) return;
      if (run.fault === 'clock ahead' && Number(job!.next()) > a.wallNow() + dayMs)
        return run.eventually('the suspension is reported', () => clockWarningsOf(a).length > 0);
      const before = started.length;
      await run.eventually('a later run ends', () => started.slice(before).some((id) => ended.includes(id)));
      run.check(a.logged.join().includes('bug in the run'), 'the exception is logged');
    };
  },

  async createRunCoordinator(run) {
    const ask = (app: App) => app.try(() => coterie.createRunCoordinator(app.kv).shouldRun('task', 60_000));
    const answers = [...(await run.both(ask)), await ask(run.a)];
    return () =>
      run.check(
        answers.filter(Boolean).length === 1 || (answers[0] === undefined && !answers.includes(true)),
        'one process runs the task',
      );
  },

  'createQueue: jobs that succeed, throw and take long': jobQueue(plain, ['quick', 'flaky', 'slow']),
  'createQueue: a job uses a cache, ids and a lock': jobQueue(nested, ['quick']),
  'createQueue: closing makes a job throw': jobQueue(fragile, ['quick']),
  'createTopics: a subscriber': topic(undefined),
  'createTopics: a consumer group': topic('g'),

  async 'createElections: a leader uses a cache, ids and a lock'(run) {
    const { a } = run;
    const work = await nested(run)(a);
    const election = coterie.createElections(a.kv, session).election('e');
    const result = await a.try(() =>
      election.runWhileLeader(({ signal }) => work(signal), { signal: a.signal }).then(() => 'ended'),
    );
    return () => run.check(result === 'ended' || !isGraceful(run), 'closing ends the leader without an error');
  },

  async 'onClose: a worker between two hooks'(run) {
    const [{ a, b, randomBytes }, running] = [run, new Set<unknown>()];
    const queueOf = ({ kv }: App) => coterie.createQueue<number>(kv, { name: 'q', randomBytes });
    const handler = async (job: unknown) => {
      run.check(!a.isClosing, 'no job starts once closing has begun');
      running.add(job);
      await run.sleep(300);
      running.delete(job);
    };
    await queueOf(b).addBulk([1, 2].map((data) => ({ data })));
    const older = a.kv.onClose(() => run.check(running.size === 0, 'a hook waits for the work that started later'));
    await a.open(() => queueOf(a).process(handler, session));
    const newer = a.kv.onClose(() => run.sleep(50));
    await run.sleep(100);
    // A call at which a fault begins while a job runs.
    await a.try(() => a.kv.get('k'));
    await run.sleep(600);
    return () => [older, newer].forEach((hook) => hook[Symbol.dispose]());
  },

  async 'onClose: hooks use the recipes that were created before them'(run) {
    const [{ a }, order] = [run, [] as string[]];
    const hooks = [a.kv.onClose(() => order.push('older hook'))];
    const work = await nested(run)(a);
    const service = await a.open(() => coterie.createSingletons(a.kv, session).singleton('s', { ping: () => 'pong' }));
    let isServing = false;
    const hook = async () => {
      await work(new AbortController().signal);
      if (isServing) await service!.call('ping', undefined, { timeoutMs: 500 });
      order.push('newer hook');
    };
    hooks.push(a.kv.onClose(hook));
    isServing = (await a.try(() => service!.call('ping', undefined, { timeoutMs: 500 }))) === 'pong' && !a.isClosing;
    return () => {
      for (const each of hooks) each[Symbol.dispose]();
      if (run.fault === 'store close' && a.isClosing)
        run.check(order.join() === 'newer hook,older hook', `hooks run in order: ${order.join()}`);
    };
  },
};
