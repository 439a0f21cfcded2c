import * as coterie from '../../src/index.js';
import { App, session } from './app.js';
import type { Run, Scenario, Scenarios } from './run.js';

type Work = (signal: AbortSignal) => Promise<unknown>;

/** The recipes that run the application's work. Each starts it once, within 600 ms. */
const runners = {
  'a cron run': ({ a }: Run, work: Work) =>
    a.open(() =>
      coterie
        .createCron(a.kv, session)
        .schedule('daily', '0 3 * * *', ({ signal }) => work(signal), { tz: 'UTC', signal: a.signal }),
    ),
  async 'a job'({ a, b, randomBytes }: Run, work: Work) {
    const queueOf = ({ kv }: App) => coterie.createQueue(kv, { name: 'q', attempts: 1, randomBytes });
    await queueOf(b).add(1);
    return a.open(() => queueOf(a).process(({ signal }) => work(signal), session));
  },
  'a leader'({ a }: Run, work: Work) {
    const election = coterie.createElections(a.kv, session).election('e');
    void a.try(() => election.runWhileLeader(({ signal }) => work(signal), { signal: a.signal }));
    return Promise.resolve();
  },
};
type Runner = keyof typeof runners;

const section = (run: Run, ms: number) =>
  coterie
    .createLocks(run.a.kv, session)
    .mutex('m')
    .run(({ signal }) => run.sleep(ms, signal), { timeoutMs: 1_000 });

/** Closes the store just after the work has begun. The check runs if there is no other fault. */
async function closeDuring(run: Run, hasBegun: () => boolean, check: () => void): ReturnType<Scenario> {
  for (let step = 0; step < 10 && !hasBegun(); step++) await run.sleep(100);
  await run.sleep(50);
  await run.a.closeStore(run.fault === undefined);
  return () => run.fault === undefined && check();
}

const afterHook =
  (runner: Runner, sections = 1): Scenario =>
  async (run) => {
    let [hasBegun, hasWritten] = [false, false];
    await run.a.try(() => section(run, 50));
    await run.a.try(() => run.a.kv.onClose(() => run.a.kv.put('k', 'v').then(() => (hasWritten = true))));
    await runners[runner](run, async () => {
      hasBegun = true;
      for (let left = sections; left > 0; left--) await section(run, 3_000 / sections);
    });
    return closeDuring(
      run,
      () => hasBegun,
      () => run.check(hasWritten, 'the hook can still write'),
    );
  };

const finishes =
  (runner: Runner, isLocked: boolean): Scenario =>
  async (run) => {
    const { a } = run;
    let [hasBegun, answer]: [boolean, unknown] = [false, undefined];
    const service = await a.open(() => coterie.createSingletons(a.kv, session).singleton('s', { ping: () => 'pong' }));
    await runners[runner](run, async () => {
      hasBegun = true;
      await (isLocked ? section(run, 400) : run.sleep(400));
      answer = await service?.call('ping', undefined, { timeoutMs: 500 });
    });
    return closeDuring(
      run,
      () => hasBegun,
      () => run.check(answer === 'pong', 'the work finishes'),
    );
  };

const beforeHook =
  (runner: Runner, expected: string): Scenario =>
  async (run) => {
    const order: string[] = [];
    await runners[runner](
      run,
      (signal) => (order.push('work'), run.sleep(3_000, signal).finally(() => order.push('end'))),
    );
    await run.a.try(() => run.a.kv.onClose(() => (order.push('hook'), run.sleep(200).then(() => order.push('done')))));
    return closeDuring(
      run,
      () => order.length > 0,
      () => run.check(order.join() === expected, `the order: ${order.join()}`),
    );
  };

const waitsForService =
  (runner: Runner): Scenario =>
  async (run) => {
    const { a } = run;
    let [hasBegun, hasWritten] = [false, false];
    await a.try(() => a.kv.onClose(() => a.kv.put('k', 'v').then(() => (hasWritten = true))));
    const methods = ({ signal }: { signal: AbortSignal }) => ({ wait: () => run.sleep(3_000, signal) });
    const service = await a.open(() => coterie.createSingletons(a.kv, session).singleton('s', methods));
    await runners[runner](run, async () => ((hasBegun = true), service?.call('wait', undefined, { timeoutMs: 4_000 })));
    return closeDuring(
      run,
      () => hasBegun,
      () => run.check(hasWritten, 'the hook can still write'),
    );
  };

const outlastsSlowWork =
  (runner: Runner): Scenario =>
  async (run) => {
    let [own, wasAborted]: [AbortSignal?, (boolean | undefined)?] = [];
    await run.a.try(() => section(run, 50));
    await runners[runner](run, (signal) => run.sleep(3_000, (own = signal)));
    await run.a.try(() => run.a.kv.onClose(() => (wasAborted = own?.aborted)));
    await runners[runner === 'a leader' ? 'a cron run' : 'a leader'](run, () => run.sleep(2_000));
    await run.sleep(500);
    return closeDuring(
      run,
      () => own !== undefined,
      () => run.check(wasAborted === false, 'it runs until the hook'),
    );
  };

const cleansUp: Scenario = async (run) => {
  let [hasBegun, isClean] = [false, false];
  await runners['a job'](run, () => run.sleep(1_500));
  await runners['a cron run'](run, async () => {
    hasBegun = true;
    await run.sleep(800);
    await section(run, 700);
    isClean = true;
  });
  return closeDuring(
    run,
    () => hasBegun,
    () => run.check(isClean, 'a lock gets a second of its own'),
  );
};

const register = ({ a }: Run) =>
  a.open(() => coterie.createRegistry(a.kv, session).register({ name: 's', id: 'i', address: '127.0.0.1', port: 1 }));
const mutexOf = ({ a }: Run) => coterie.createLocks(a.kv, session).mutex('m');

/** Everything that has to write to the store when it ends. */
const releasers: Record<string, (run: Run, work: Work) => unknown> = {
  ...runners,
  // A closing store still grants locks, because the caller may be a hook.
  'a lock': (run, work) => void run.a.try(() => mutexOf(run).run(({ signal }) => run.a.isClosing || work(signal))),
  'a leader with a lock': (run, work) =>
    runners['a leader'](run, (signal) => mutexOf(run).run((lock) => work(lock.signal), { signal })),
  'a registration': register,
  async 'a singleton'({ a, b }, work) {
    const methods = ({ signal }: { signal: AbortSignal }) => ({ work: () => work(signal) });
    await a.open(() => coterie.createSingletons(a.kv, session).singleton('s', methods));
    void b.try(() => coterie.createSingletons(b.kv, session).singleton('s').call('work', 0, { timeoutMs: 1_000 }));
  },
  async 'a consumer group'({ a, b, randomBytes }) {
    const topicOf = ({ kv }: App) => coterie.createTopics(kv, { randomBytes }).topic('t');
    await topicOf(b).publish(1);
    a.consume(
      () => topicOf(a).subscribe({ from: 'earliest', group: 'g', signal: a.signal }),
      () => undefined,
    );
  },
};

/** The flush needs most of the deadline, so it fails if closing waits for a store that does not answer. */
const hooksInOrder =
  (start: (run: Run, work: Work) => unknown): Scenario =>
  async (run) => {
    const [{ a }, order] = [run, [] as string[]];
    const flush = () => (order.push('flush'), run.sleep(1_900).then(() => order.push('flushed')));
    a.kv.onClose(() => order.push('disconnect'));
    a.kv.onClose(flush);
    await start(run, async (signal) => {
      // A call at which a fault begins while the work runs.
      if (!a.isClosing) void a.try(() => a.kv.get('k'));
      await run.sleep(200, signal).catch(() => undefined);
      run.check(order.length === 0, 'work ends before the older hooks');
    });
    await run.sleep(800);
    await a.try(() => a.kv.get('k'));
    await a.closeStore(run.fault === undefined);
    run.check(order.join() === 'flush,flushed,disconnect', `the hooks run one by one: ${order.join()}`);
    return () => undefined;
  };

/** @param hookAfterMs 0 makes the hook older than the session */
const candidatesClose =
  (hookAfterMs: number): Scenario =>
  async (run) => {
    const answers: unknown[] = [];
    for (const app of [run.b, run.a]) {
      const service = coterie.createSingletons(app.kv, session).singleton('s', { ping: () => 'pong' });
      await run.sleep(hookAfterMs);
      const hook = async () => answers.push(await service.call('ping', undefined, { timeoutMs: 500 }));
      await app.try(() => app.kv.onClose(hook));
      await run.sleep(100);
    }
    await run.both((app) => app.closeStore(run.fault === undefined));
    return () => run.check(run.fault !== undefined || answers.join() === 'pong,pong', 'both hooks get an answer');
  };

/** The hook is older than the only candidate of its process. A call that another process has started may be slow. */
const hookCallsLate =
  (isServed: boolean): Scenario =>
  async (run) => {
    const [{ a, b }, order] = [run, [] as unknown[]];
    const methods = { ping: () => run.sleep(1_200).then(() => 'pong') };
    const serve = ({ kv }: App) => coterie.createSingletons(kv, session).singleton('s', methods);
    if (isServed) await b.open(() => serve(b));
    a.kv.onClose(() => run.sleep(100).then(() => order.push('flushed')));
    a.kv.onClose(async () =>
      order.push(await service.call('ping').catch((error: unknown) => (error as coterie.CoterieError).code)),
    );
    const service = serve(a);
    const expected = `${isServed ? 'pong' : 'ERR_CLOSED'},flushed`;
    return closeDuring(
      run,
      () => true,
      () => run.check(order.join() === expected, `the order: ${order.join()}`),
    );
  };

/** The leader closes just after it has claimed a call. A slow store answers that claim after it has resigned. */
const leaderClosesDuringCall: Scenario = async (run) => {
  const { a, b } = run;
  let runs = 0;
  const serve = ({ kv }: App) => coterie.createSingletons(kv, session).singleton('s', { count: () => ++runs });
  await a.open(() => serve(a));
  await run.sleep(100);
  const service = await b.open(() => serve(b));
  await run.sleep(100);
  const answer = b.try(() => service?.call('count', undefined, { timeoutMs: 4_000 }));
  await run.sleep(50);
  await a.closeStore(run.fault === undefined);
  const isAnswered = (await answer) === 1;
  return () => {
    run.check(runs <= 1, 'no call runs twice');
    run.check(isAnswered || (run.fault ?? 'late') !== 'late', 'a slow store fails no call');
  };
};

const hookAwaitsSlowStart: Scenario = async (run) => {
  const patient = new App('c', run.a.connection.engine, run.time, run.a.fail, 30_000);
  const methods = () => run.sleep(1_500).then(() => ({ ping: () => 'pong' }));
  const service = coterie.createSingletons(patient.kv, session).singleton('s', methods);
  let answer: unknown;
  await run.sleep(100);
  patient.kv.onClose(async () => (answer = await run.a.try(() => service.call('ping'))));
  await patient.kv.close();
  run.a.logged.push(...patient.logged);
  return () => run.check(run.fault !== undefined || answer === 'pong', 'the hook gets an answer');
};

const cronCloses: Scenario = async (run) => {
  const job = await runners['a cron run'](run, (signal) => run.sleep(50, signal));
  await run.sleep(600);
  const startedMs = run.time.now;
  await job?.close();
  run.check(run.time.now - startedMs <= 1_100, 'a job waits at most a second for the store');
  run.check(!run.a.logged.join().includes('close() has returned'), 'a close that has waited for the run does not warn');
  return () => undefined;
};

/** The listener of an event that a run emits is in that run's async context. */
function runStartsShutdown(restMs: number): Scenario {
  return async (run) => {
    let closing: Promise<void> | undefined;
    const job: coterie.CronJob | undefined = await runners['a cron run'](run, async () => {
      let isRunning = true;
      await run.sleep(10);
      closing = job?.close().then(() => {
        const hasWarned = run.a.logged.join().includes('close() has returned');
        run.check(hasWarned === isRunning, 'close() warns exactly if it returns before the run');
      });
      await run.sleep(restMs);
      isRunning = false;
    });
    await run.sleep(600 + restMs);
    return () => closing;
  };
}

const runClosesItsJob: Scenario = async (run) => {
  let isRunning = false;
  const job: coterie.CronJob | undefined = await runners['a cron run'](run, async () => {
    isRunning = true;
    await job?.close();
    await run.sleep(400);
    isRunning = false;
  });
  await run.sleep(600);
  await job?.close();
  run.check(!isRunning, 'a second close waits for the run');
  return () => undefined;
};

const hookDrains: Scenario = async (run) => {
  const state: { registration?: coterie.Registration | undefined; drainMs?: number } = {};
  run.a.kv.onClose(async () => {
    const startedMs = run.time.now;
    await state.registration?.drain({ graceMs: 200 });
    state.drainMs = run.time.now - startedMs;
  });
  state.registration = await register(run);
  return closeDuring(
    run,
    () => true,
    () => run.check(state.drainMs! >= 200, 'the drain keeps its grace period'),
  );
};

/** Work that uses other recipes while its store closes. */
export const closingScenarios: Scenarios = {
  ...Object.fromEntries(
    (Object.keys(runners) as Runner[]).flatMap((runner) => [
      [`onClose: ${runner} after a hook holds a lock of an older session`, afterHook(runner)],
      [`onClose: ${runner} calls a singleton`, finishes(runner, runner === 'a job')],
      [`onClose: ${runner} waits for a singleton that waits for its signal`, waitsForService(runner)],
    ]),
  ),
  ...Object.fromEntries(
    Object.entries(releasers).map(([name, start]) => [`onClose: slow hooks follow ${name}`, hooksInOrder(start)]),
  ),
  'onClose: two candidates close together': candidatesClose(50),
  'onClose: two candidates close together, with hooks older than their sessions': candidatesClose(0),
  'onClose: an older hook calls a singleton that has no candidate left': hookCallsLate(false),
  'onClose: an older hook calls a slow singleton elsewhere': hookCallsLate(true),
  'onClose: a hook with a long deadline calls a singleton that starts slowly': hookAwaitsSlowStart,
  'onClose: the leader of a singleton closes during a call': leaderClosesDuringCall,
  'onClose: an older hook drains a registration': hookDrains,
  'createCron: a job closes in time': cronCloses,
  'createCron: a run closes its own job': runClosesItsJob,
  'createCron: a short run starts the shutdown': runStartsShutdown(200),
  'createCron: a long run starts the shutdown': runStartsShutdown(1_400),
  'onClose: a leader before a hook outlasts slow work after it': outlastsSlowWork('a leader'),
  'onClose: a cron run before a hook outlasts slow work after it': outlastsSlowWork('a cron run'),
  'onClose: a run takes a lock late, beside a job': cleansUp,
  'onClose: a leader takes one short lock after another': afterHook('a leader', 6),
  'onClose: a later hook can wait for a cron run': beforeHook('a cron run', 'work,hook,done,end'),
  'onClose: a leader that is elected after a hook ends before it': beforeHook('a leader', 'work,end,hook,done'),
};
