import * as coterie from '../../src/index.js';
import { session, type App } from './app.js';
import type { Run, Scenario, Scenarios } from './run.js';

type Queue = coterie.Queue<string, string | undefined>;
type Handler = Parameters<Queue['process']>[0];
type WorkerOptions = coterie.QueueWorkerOptions<string, string | undefined>;

const prefix = '~recipes/queue/q/';
const limit = { name: 'l', rate: 1, perMs: 400, burst: 3 };

const queueOf = ({ randomBytes }: Run, { kv }: App): Queue =>
  coterie.createQueue(kv, { name: 'q', attempts: 20, backoff: 300, resultRetentionMs: 600_000, randomBytes });

const codeOf = (error: unknown): string => (error as coterie.CoterieError).code;

const keysIn = async ({ b }: Run, folder: string): Promise<number> =>
  (await b.kv.range({ prefix: prefix + folder })).entries.length;

/** Whether the fault can delay the answer to a call. */
const mayDelay = ({ fault }: Run): boolean => fault === 'late' || fault?.includes('outage') === true;

/** Starts a worker in `a`. @returns a wait until all jobs have ended, in which `b` takes over if that worker has */
async function startWorker(run: Run, of: (app: App) => [Handler, WorkerOptions]): Promise<() => Promise<void>> {
  const work = (app: App) => {
    const [handler, options] = of(app);
    return app.open(() => queueOf(run, app).process(handler, { ...session, closeTimeoutMs: 500, ...options }));
  };
  let hasEnded = false;
  let successor: unknown;
  const worker = await work(run.a);
  void run.a.try(() => worker?.closed).then(() => (hasEnded = true));
  return async () => {
    await run.eventually('all jobs have ended', async () => {
      run.check(!hasEnded || run.a.isClosing || run.fault === 'ERR_PERMISSION', 'the worker goes on');
      if (hasEnded) successor ??= await work(run.b);
      return (await keysIn(run, 'ids/')) === 0;
    });
    // The last answer reaches its worker.
    await run.sleep(50);
  };
}

/** Waits in `a`. Only closing or a denied permission may end such a call with an error other than the `expected`. */
function patiently<T>(run: Run, call: () => Promise<T>, ...expected: string[]): Promise<T | string | undefined> {
  return run.a.try(() =>
    call().catch((error: unknown) => {
      const code = codeOf(error);
      if (expected.includes(code)) return code;
      const isClosed = code === 'ERR_CLOSED' && run.a.isClosing;
      run.check(isClosed || (code === 'ERR_PERMISSION' && run.fault === code), `a wait does not end with ${code}`);
      throw error;
    }),
  );
}

/** No window may hold more grants than the limit allows. */
function checkBound(run: Run, timesMs: readonly number[], share = 1): void {
  for (const [first, fromMs] of timesMs.entries())
    for (const [more, toMs] of timesMs.slice(first).entries()) {
      // The answers of a window's first and last grant may differ by a few round trips.
      const allowed = limit.burst + ((toMs - fromMs + 30) * limit.rate) / limit.perMs;
      run.check(more + 1 <= allowed * share, `the limit holds at ${timesMs.join(', ')} ms`);
    }
}

/** The worker is in `a`. Each job's data is its id. */
const results: Scenario = async (run) => {
  const queue = queueOf(run, run.b);
  const jobs = ['flaky', 'effects', 'invalid', 'huge'];
  /** By job, its last run. */
  const runs = new Map<string, string>();
  const hooks: string[] = [];
  const reads: Promise<unknown>[] = [];
  const hook = (state: string, id: string, value: unknown): void => {
    run.check(!hooks.includes(id), `one hook is called for '${id}'`);
    hooks.push(id);
    const check = (status?: coterie.QueueJobStatus<string>): void => {
      run.check(status === undefined ? run.fault === 'ERR_NO_SPACE' : status.state === state, 'a hook follows its end');
      run.check(status?.result === undefined || status.result === value, 'a hook gets the stored result');
    };
    reads.push(queue.get(id).then(check));
  };
  const options: WorkerOptions = {
    concurrency: 2,
    onCompleted: ({ id }, result) => hook('completed', id, result),
    onFailed: ({ id }) => hook('failed', id, undefined),
  };
  let starts = 0;
  await queue.addBulk(jobs.map((id) => ({ id, data: id })));
  const drained = await startWorker(run, ({ kv }) => [
    async (job) => {
      const name = `run ${++starts}`;
      runs.set(job.id, name);
      await job.progress('started');
      await run.sleep(100, job.signal);
      void job.progress(name);
      if (job.id === 'invalid') throw new coterie.UnrecoverableError('no user');
      if (job.id === 'flaky' && job.attempt === 1) throw new Error('bug in the job');
      if (job.id === 'effects') await job.complete({ success: [kv.op.add('effect', 1)] });
      return job.id === 'huge' ? 'x'.repeat(300_000) : name;
    },
    options,
  ]);
  await run.sleep(1_000);
  return async () => {
    // A failed job that finds no space fails a minute later, without another run and so without progress.
    const wasFull = run.fault === 'ERR_NO_SPACE' && run.a.connection.refusals > 0;
    if (wasFull) await run.sleep(5_000);
    const isDeferred = wasFull && (await queue.get('invalid'))?.state === 'delayed';
    if (isDeferred) await run.sleep(60_000);
    await drained();
    await Promise.all(reads);
    run.check((await keysIn(run, 'progress/')) === 0, 'no progress outlives its run');
    run.check((await run.b.kv.get('effect'))?.value === '1', 'the effect is applied once');
    run.check(hooks.length === jobs.length || run.fault !== undefined, 'each end has its hook');
    run.check((await queue.failed()).map(({ id }) => id).join() === 'invalid', 'only the invalid job fails');
    for (const id of jobs) {
      const status = await queue.get(id);
      const result = await queue.result(id).catch(codeOf);
      if (status === undefined) {
        run.check(run.fault === 'ERR_NO_SPACE' && result === 'ERR_RESULT_GONE', `'${id}' has a record`);
        run.check(run.a.logged.join().includes('without a record'), 'a refused record is reported');
        continue;
      }
      const isRefused = id === 'huge' || (run.fault === 'ERR_NO_SPACE' && status.error !== undefined);
      const returned = id === 'effects' ? undefined : runs.get(id);
      const expected = id === 'invalid' ? 'JOB_FAILED' : isRefused ? 'ERR_RESULT_GONE' : returned;
      run.check(result === expected, `the result of '${id}' is ${expected}, not ${result}`);
      const progress = isDeferred && id === 'invalid' ? undefined : runs.get(id);
      run.check(status.progress === progress, `'${id}' keeps the progress of its last run`);
      if (id === 'invalid') run.check(status.attempt === 1, 'an unrecoverable job gets no further attempt');
    }
  };
};

/** The callers are in `a`, and the worker is in `b`. */
const waiting: Scenario = async (run) => {
  const { a, b } = run;
  const [asking, queue] = [queueOf(run, a), queueOf(run, b)];
  const expected = { good: 'done', bad: 'JOB_FAILED', canceled: 'ERR_RESULT_GONE' };
  await queue.addBulk(Object.keys(expected).map((id) => ({ id, data: id, delayMs: id === 'canceled' ? 60_000 : 0 })));
  let open = 0;
  for (const [id, answer] of Object.entries(expected)) {
    open++;
    void patiently(run, () => asking.result(id), 'JOB_FAILED', 'ERR_RESULT_GONE').then((result) => {
      open--;
      run.check(result === undefined || result === answer, `the result of '${id}' is ${answer}, not ${result}`);
    });
  }
  const states = ['waiting', 'active', 'completed'];
  let reached = 0;
  /** The state only moves on, and `b` reads it before and after. */
  const read = async (): Promise<void> => {
    const indexOf = async (reader: Queue): Promise<number> => states.indexOf((await reader.get('good'))?.state ?? '');
    const before = await indexOf(queue);
    const seen = await a.try(() => indexOf(asking));
    reached = await indexOf(queue);
    run.check(seen === undefined || (seen >= before && seen <= reached), 'get shows a state that the job had');
  };
  await read();
  const handler: Handler = async ({ id, progress }) => {
    await progress(50);
    await run.sleep(200);
    if (id === 'bad') throw new coterie.UnrecoverableError('no user');
    return 'done';
  };
  await b.open(() => queue.process(handler, { ...session, concurrency: 2 }));
  await run.sleep(100);
  await read();
  await queue.cancel('canceled');
  await run.sleep(200);
  await read();
  return () => run.eventually('every result settles', () => open === 0);
};

/** Each job adds a successor under its own id, in the commit that completes it. The worker is in `a`. */
const successors: Scenario = async (run) => {
  const queue = queueOf(run, run.b);
  const expected = { finished: 'second step', canceled: 'ERR_RESULT_GONE' };
  const ids = Object.keys(expected);
  await queue.addBulk(ids.map((id) => ({ id, data: 'first step' })));
  const answers = ids.map((id) => queue.result(id).catch(codeOf));
  const drained = await startWorker(run, (app) => [
    async ({ id, data, progress, complete }) => {
      if (data === 'second step') return data;
      await progress(data);
      const next = queueOf(run, app).addOp('second step', { id, delayMs: id === 'canceled' ? 600_000 : 0 });
      await complete({ success: [next] });
      return data;
    },
    { concurrency: 2 },
  ]);
  await run.sleep(500);
  const cancel = async (): Promise<void> => {
    await run.eventually('the successor is added', async () => (await queue.get('canceled'))?.data === 'second step');
    run.check(await queue.cancel('canceled'), 'the successor can be canceled');
  };
  return async () => {
    await Promise.all([drained(), cancel()]);
    for (const [at, [id, answer]] of Object.entries(expected).entries()) {
      const status = await queue.get(id);
      const isRefused = run.fault === 'ERR_NO_SPACE' && /has ended without/.test(run.a.logged.join());
      run.check(status?.data !== 'first step' && status?.progress === undefined, `'${id}' means its newest job`);
      for (const result of [await answers[at], await queue.result(id).catch(codeOf)])
        run.check(result === answer || isRefused, `the result of '${id}' is ${answer}, not ${result}`);
    }
  };
};

/** The worker's lease outlasts an outage, in which its calls take longer than their default timeout. */
const longLease: Scenario = async (run) => {
  const jobs = ['good', 'flaky', 'bad'];
  const hooks: string[] = [];
  const signals: AbortSignal[] = [];
  const hook = ({ id }: { id: string }) => hooks.push(id);
  await queueOf(run, run.b).addBulk(jobs.map((id) => ({ id, data: id })));
  const handler: Handler = async ({ id, attempt, signal }) => {
    signals.push(signal);
    await run.sleep(100);
    if (id === 'bad') throw new coterie.UnrecoverableError('no user');
    if (id === 'flaky' && attempt === 1) throw new Error('bug in the job');
  };
  const options = { ttlMs: 7 * session.ttlMs, onCompleted: hook, onFailed: hook };
  const drained = await startWorker(run, () => [handler, options]);
  await run.sleep(1_000);
  return async () => {
    // These faults end the worker or its lease, defer a failure, or destroy an answer instead of delaying it.
    if (run.a.isClosing || /clock ahead|ERR_|unknown/.test(run.fault ?? '')) return;
    await drained();
    await run.sleep(1_000);
    run.check(!run.a.logged.join().includes('lost a job'), 'no job is reported as lost');
    run.check(!signals.some(({ aborted }) => aborted), 'no signal aborts');
    run.check(hooks.toSorted().join() === jobs.toSorted().join(), `each end has its hook: ${hooks.join()}`);
  };
};

/** A backlog, and later a burst of jobs for idle workers. `b` has a worker too if `isShared`. */
function throttled(isShared: boolean): Scenario {
  return async (run) => {
    const queue = queueOf(run, run.b);
    const startsMs: number[] = [];
    let takes = 0;
    const workerOf = ({ kv }: App): [Handler, WorkerOptions] => {
      const { name, take } = coterie.createRateLimiter(kv, limit);
      const limiter: Pick<coterie.RateLimiter, 'name' | 'take'> = { name, take: (...args) => (takes++, take(...args)) };
      return [() => void startsMs.push(run.time.now), { concurrency: 2, limiter }];
    };
    const add = () => queue.addBulk(['w', 'x', 'y', 'z'].map((data) => ({ data })));
    await add();
    const drained = await startWorker(run, workerOf);
    const [handler, options] = workerOf(run.b);
    if (isShared) await run.b.open(() => queue.process(handler, { ...session, ...options }));
    await run.sleep(1_000);
    await add();
    await run.sleep(1_000);
    return async () => {
      await drained();
      run.check(startsMs.length >= 8, 'every job runs');
      // A permit whose answer is late is spent late.
      // To drain a full store, the worker that meets it uses its local share, a third of the limit.
      if (!mayDelay(run)) checkBound(run, startsMs, run.fault === 'ERR_NO_SPACE' ? 4 / 3 : 1);
      // A late answer may still show a job that another worker has run since.
      await run.sleep(1_000);
      const before = takes;
      await run.sleep(3_000);
      run.check(takes === before, 'idle workers take no permits');
    };
  };
}

/** Waits of different costs in `a`, of which one gives up, after `b` has taken permits of the same key. */
const permits: Scenario = async (run) => {
  const { a, b } = run;
  const limiter = coterie.createRateLimiter(a.kv, limit);
  const grantsMs = [run.time.now, run.time.now];
  let lastGranted = -1;
  let open = 0;
  // One permit is left, which is too few for the first wait, but enough for the second.
  await coterie.createRateLimiter(b.kv, limit).take('k', 2);
  for (const [at, cost] of [2, 1, 2, 1].entries()) {
    const givesUp = at === 2;
    const wait = () => limiter.wait('k', cost, givesUp ? { timeoutMs: 300 } : {});
    open++;
    void patiently(run, wait, ...(givesUp ? ['ERR_TIMEOUT'] : [])).then((result) => {
      open--;
      if (typeof result !== 'object') return;
      run.check(result.ok && at > lastGranted, 'waits are granted in call order');
      lastGranted = at;
      grantsMs.push(...Array<number>(cost).fill(run.time.now));
    });
  }
  await run.sleep(1_500);
  return async () => {
    await run.eventually('every wait settles', () => open === 0);
    if (!mayDelay(run)) checkBound(run, grantsMs);
  };
};

export const resultScenarios: Scenarios = {
  'createQueue: a lease that outlasts an outage': longLease,
  'createQueue: results, progress and hooks': results,
  'createQueue: a waiting result, and get': waiting,
  'createQueue: a successor under the same id': successors,
  'createQueue: a worker with a limiter': throttled(false),
  'createQueue: two workers with a limiter': throttled(true),
  'createRateLimiter: waits': permits,
};
