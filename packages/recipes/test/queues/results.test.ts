import { CoterieError } from '@coterie/errors';
import { describe, expect, it, vi } from 'vitest';
import { createQueue, UnrecoverableError, type QueueJob, type Queue } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';
import { counted, queueIn, upTo } from './support.js';

const logger = () => ({ debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() });
const keeping = (process: Process, opts = {}) => queueIn(process, { resultRetentionMs: 5_000, ...opts });
const empty = { progress: undefined, result: undefined, error: undefined };
const keysOf = async (world: { keys(): Promise<string[]> }) =>
  (await world.keys()).map((key) => key.slice('~recipes/queue/q/'.length).split('/')[0]);

/** A handler whose jobs run until the test ends them. */
function held() {
  const runs: { job: QueueJob<unknown>; finish(result?: unknown): void; fail(error: unknown): void }[] = [];
  const handler = (job: QueueJob<unknown>) => new Promise((finish, fail) => void runs.push({ job, finish, fail }));
  return { runs, handler };
}

describe('get', () => {
  it('follows a job through its states, and forgets it after the retention', async () => {
    const { world, a, b } = threeProcesses();
    const { runs, handler } = held();
    const queue = keeping(a, { attempts: 2, backoff: 500 });
    const { id } = await queue.add({ n: 1 }, { delayMs: 200, priority: 7 });
    const is = async (status: object) => expect(await queue.get(id)).toEqual({ data: { n: 1 }, ...empty, ...status });
    await is({ state: 'delayed', attempt: 0 });
    await world.pass(300);
    await is({ state: 'waiting', attempt: 0 });
    keeping(b).process(handler);
    await world.settle();
    await runs[0]!.job.progress({ percent: 10 });
    await is({ state: 'active', attempt: 1, progress: { percent: 10 } });
    runs[0]!.fail(new Error('once'));
    await world.settle();
    await is({ state: 'delayed', attempt: 1 });
    await world.pass(600);
    await is({ state: 'active', attempt: 2 });
    void runs[1]!.job.progress(100);
    runs[1]!.finish({ url: 'u' });
    await world.settle();
    await is({ state: 'completed', attempt: 2, progress: 100, result: { url: 'u' } });
    expect([await keysOf(world), await queue.counts()]).toEqual([['results'], counted({})]);
    await world.pass(5_200);
    expect([await queue.get(id), await world.keys()]).toEqual([undefined, []]);
  });

  it('finds unfinished and failed jobs without a retention, and stores nothing for them', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a);
    const ids = (await queue.addBulk([{ data: 'bad' }, { data: 'good', id: 'a/b' }])).map(({ id }) => id);
    const states = async () => (await Promise.all(ids.map((id) => queue.get(id)))).map((job) => job?.state);
    expect(await states()).toEqual(['waiting', 'waiting']);
    queue.process(({ data }) => (data === 'bad' ? Promise.reject(new Error('no')) : 'ignored'));
    await world.settle();
    expect([await states(), await keysOf(world)]).toEqual([['failed', undefined], ['failed']]);
  });

  it.each(['expires', 'is canceled'])('does not show an older failure once the newest job %s', async (end) => {
    const { world, a } = threeProcesses();
    const queue = keeping(a);
    queue.process(({ data }) => (data === 'bad' ? Promise.reject(new Error('no')) : data));
    await queue.add('bad', { id: 'x' });
    await world.pass(6_000, 500);
    expect(await queue.get('x')).toEqual({ ...empty, state: 'failed', data: 'bad', attempt: 1, error: 'Error: no' });
    await queue.add('good', { id: 'x', delayMs: 500 });
    if (end === 'is canceled') await queue.cancel('x');
    await world.pass(6_000, 500);
    expect([await queue.get('x'), (await failure(queue.result('x'))).code]).toEqual([undefined, 'ERR_RESULT_GONE']);
    expect(await queue.failed()).toHaveLength(1);
  });

  it('finds no job under an id that is too long to add, as a URL may have it', async () => {
    expect(await keeping(threeProcesses().a).get('x'.repeat(5_000))).toBeUndefined();
  });

  it('leaves no record of a removed job, even if the handle has no retention', async () => {
    const { world, a, b } = threeProcesses();
    keeping(a, { failedRetentionMs: Infinity }).process(() => Promise.reject(new Error('no')));
    const { id } = await keeping(a).add(1);
    await world.settle();
    expect([await queueIn(b).remove(id), await world.keys()]).toEqual([true, []]);
  });
});

describe('result', () => {
  it.each([
    ['both', true, true],
    ['the producer', true, false],
    ['the worker', false, true],
  ])('waits without polling, with a retention in %s', async (_, inProducer, inWorker) => {
    const { world, a, b, c } = threeProcesses();
    const { runs, handler } = held();
    (inWorker ? keeping(b) : queueIn(b)).process(handler);
    await (inProducer ? keeping(a) : queueIn(a)).add(1, { id: 'x' });
    const result = queueIn(c).result('x');
    await world.pass(2_000);
    expect([c.writes, c.watchesOpened, c.clock.timers.size]).toEqual([0, 1, 0]);
    runs[0]!.finish([null, 'ü"']);
    expect([await result, await queueIn(c).result('x')]).toEqual([0, 1].map(() => [null, 'ü"']));
    await world.settle();
    expect(c.openWatches).toBe(0);
  });

  it("is that of the attempt that completed the job, not of a lost worker's", async () => {
    const { world, a, b, c } = threeProcesses();
    const [first, second] = [held(), held()];
    const { id } = await keeping(c).add(1);
    keeping(a).process(first.handler, { ttlMs: 500 });
    await world.settle();
    await first.runs[0]!.job.progress('first');
    a.kill();
    keeping(b).process(second.handler);
    await world.pass(1_000);
    expect(await keeping(c).get(id)).toMatchObject({ state: 'active', progress: undefined });
    // Its clock has stood still, so only the store can refuse these writes.
    a.clock.ms -= 1_000;
    a.cut = false;
    await first.runs[0]!.job.progress('late');
    first.runs[0]!.finish('first');
    await world.settle();
    expect(await keysOf(world)).toEqual(['ids', 'running']);
    second.runs[0]!.finish('second');
    expect(await keeping(c).result(id)).toBe('second');
  });

  it('rejects for a failed, canceled or unknown job, a timeout and a closed store', async () => {
    const { a, b, world } = threeProcesses();
    const queue = keeping(a);
    await queue.addBulk(
      ['failed', 'canceled', 'slow'].map((id) => ({ id, data: 0, delayMs: id === 'failed' ? 0 : 1e6 })),
    );
    const calls = [...['failed', 'canceled', 'other', 'slow'].map((id) => queue.result(id))];
    const errors = Promise.all([...calls, queue.result('slow', { timeoutMs: 100 })].map(failure));
    keeping(b).process(() => Promise.reject(new Error('no paper')));
    await queue.cancel('canceled');
    await world.pass(200);
    await a.close();
    const codes = ['JOB_FAILED', 'ERR_RESULT_GONE', 'ERR_RESULT_GONE', 'ERR_CLOSED', 'ERR_TIMEOUT'];
    expect((await errors).map(({ code }) => code)).toEqual(codes);
    expect((await errors)[0]!.message).toContain('no paper');
  });

  it("does not return an older job's result", async () => {
    const { world, a } = threeProcesses();
    const worker = keeping(a).process(({ data }) => data);
    await keeping(a).add('old', { id: 'x' });
    expect(await keeping(a).result('x')).toBe('old');
    await worker.close();
    // Neither this add nor this worker touches the record.
    await queueIn(a).add('new', { id: 'x' });
    const error = failure(keeping(a).result('x'));
    await world.settle();
    queueIn(a).process(({ data }) => data);
    expect((await error).code).toBe('ERR_RESULT_GONE');
  });

  it('is that of a retry, and undefined after job.complete', async () => {
    const { a, b } = threeProcesses();
    let runs = 0;
    queueIn(a).process(async (job) => {
      if (runs++ === 0) throw new Error('no');
      await job.progress(1);
      expect((await job.complete({ success: [a.kv.op.put('k', 'v')] })).results).toHaveLength(1);
      return 'too late';
    });
    const { id } = await keeping(a).add(1);
    await failure(keeping(a).result(id));
    await queueIn(b).retry(id);
    expect(await keeping(a).result(id)).toBeUndefined();
    expect(await keeping(a).get(id)).toEqual({ ...empty, state: 'completed', data: 1, attempt: 1, progress: 1 });
  });

  it('waits for the next step that a job adds under its own id', async () => {
    const { a } = threeProcesses();
    const queue = keeping(a);
    await queue.add(1, { id: 'x' });
    const result = queue.result('x');
    queue.process((job) => (job.data === 1 ? job.complete({ success: [queue.addOp(2, { id: 'x' })] }) : job.data));
    expect(await result).toBe(2);
  });

  const circular: Record<string, unknown> = {};
  circular['self'] = circular;
  it.each([
    ['too large', 'x'.repeat(300_000), 'ERR_TOO_LARGE'],
    ['circular', circular, 'ERR_INVALID_ARGUMENT'],
    ['a BigInt', 1n, 'ERR_INVALID_ARGUMENT'],
  ])('is left out with a warning if it is %s', async (_, value, code) => {
    const { world, a } = threeProcesses();
    const log = logger();
    const queue = keeping(a, { logger: log });
    queue.process(() => value);
    const { id } = await queue.add(1);
    const message = expect.stringContaining(`has completed, but the result was refused: ${code}`);
    expect(await failure(queue.result(id))).toMatchObject({ code: 'ERR_RESULT_GONE', message });
    expect(await queue.get(id)).toMatchObject({ state: 'completed', error: expect.stringContaining(code) });
    await world.settle();
    expect(log.warn.mock.calls.map(([, message]) => message)).toEqual(['a job has ended without its result']);
  });

  it.each([true, false])(
    'is dropped at the limit of keys with a TTL, but not in a passing overload: %s',
    async (lasts) => {
      const { world, a } = threeProcesses();
      const write = world.engine.write.bind(world.engine);
      let refusals = lasts ? Infinity : 3;
      vi.spyOn(world.engine, 'write').mockImplementation((request, control) => {
        const text = JSON.stringify(request, (_, value) => (typeof value === 'bigint' ? 0 : value));
        if (!/"put"[^}]*results\//.test(text) || refusals-- <= 0) return write(request, control);
        const fields = { message: 'too many', outcome: 'not-applied', retryable: !lasts } as const;
        return Promise.reject(new CoterieError('ERR_OVERLOADED', fields));
      });
      const { id } = await keeping(a).add(1);
      keeping(a).process(() => 'done');
      await world.pass(3_000);
      expect([(await keeping(a).get(id))?.result, await keeping(a).counts()]).toEqual([
        lasts ? undefined : 'done',
        counted({}),
      ]);
    },
  );
});

describe('progress', () => {
  it('needs two writes for any number of calls that are not awaited, and keeps the last', async () => {
    const { world, a } = threeProcesses();
    const { runs, handler } = held();
    queueIn(a).process(handler);
    await queueIn(a).add(1, { id: 'x' });
    await world.settle();
    const { writes } = a;
    void runs[0]!.job.progress(-1);
    await Promise.resolve();
    await Promise.all(upTo(1_000).map((n) => runs[0]!.job.progress(n)));
    expect([a.writes - writes, (await queueIn(a).get('x'))?.progress]).toEqual([2, 999]);
  });

  it.each(['completed', 'retried', 'failed', 'released'])('leaves no key once its job is %s', async (end) => {
    const { world, a } = threeProcesses();
    const { runs, handler } = held();
    const worker = queueIn(a).process(handler, { concurrency: 2 });
    await queueIn(a).addBulk([{ data: 0, attempts: end === 'retried' ? 2 : 1 }, { data: 'keeps the lease' }]);
    await world.settle();
    await runs[0]!.job.progress(1);
    if (end === 'completed') runs[0]!.finish();
    else if (end === 'released') await worker.close({ signal: AbortSignal.abort() });
    else runs[0]!.fail(new Error('no'));
    await world.settle();
    await runs[0]!.job.progress(2);
    expect(await keysOf(world)).not.toContain('progress');
  });

  it('refuses what it cannot store, and only logs a failed write', async () => {
    const { world, a } = threeProcesses();
    const [{ runs, handler }, log] = [held(), logger()];
    queueIn(a, { logger: log }).process(handler);
    await queueIn(a).add(1);
    await world.settle();
    const { job } = runs[0]!;
    const errors = await Promise.all([NaN, undefined, 'x'.repeat(5_000)].map((value) => failure(job.progress(value))));
    expect(errors.map(({ code }) => code)).toEqual(['ERR_INVALID_ARGUMENT', 'ERR_INVALID_ARGUMENT', 'ERR_TOO_LARGE']);
    a.fates.push('lost');
    await job.progress(1);
    expect(log.warn).toHaveBeenCalledOnce();
  });
});

describe('the end of a job', () => {
  it('comes at once for an UnrecoverableError of any copy of the package, or of another library', async () => {
    const { world, a } = threeProcesses();
    const hostile = new Proxy({} as Error, { has: () => expect.unreachable() });
    const thrown: Error[] = [
      new UnrecoverableError('no user'),
      new (class Own extends UnrecoverableError {})('subclass'),
      Object.assign(new Error('copy'), { [Symbol.for('coterie.unrecoverable')]: true }),
      Object.assign(new Error('name'), { name: 'UnrecoverableError' }),
      hostile,
    ];
    const queue = queueIn<number>(a, { attempts: 3, backoff: 0 });
    await queue.addBulk(thrown.map((_, data) => ({ data })));
    queue.process(({ data }) => Promise.reject(thrown[data]!));
    await world.pass(200);
    const failed = await queue.failed();
    expect(failed.map(({ attempts }) => attempts)).toEqual([1, 1, 1, 1, 3]);
    expect(failed[0]!.error).toBe('UnrecoverableError: no user');
  });

  it('calls one hook, after it is stored and before the worker has closed', async () => {
    const { a } = threeProcesses();
    const [log, calls, error] = [logger(), [] as unknown[], new Error('no')];
    const queue = keeping(a, { attempts: 2, backoff: 0, logger: log });
    const hook = async (job: { id: string }, value: unknown) => {
      const stored = queue.get(job.id);
      calls.push([job, value]);
      calls.push((await stored)?.state);
      throw new Error('bug in the hook');
    };
    const handler = async (job: QueueJob<unknown>) => {
      if (job.id === 'txn') await job.complete({});
      if (job.id === 'good') return 'ok';
      // eslint-disable-next-line @typescript-eslint/only-throw-error -- handlers throw anything
      throw job.id === 'text' ? 'plain' : error;
    };
    const ends = [
      ['good', 1, 'ok', 'completed'],
      ['txn', 1, undefined, 'completed'],
      ['bad', 2, error, 'failed'],
      ['text', 2, new Error('plain', { cause: 'plain' }), 'failed'],
    ] as const;
    for (const [id, attempt, value, state] of ends) {
      const worker = queue.process(handler, { onCompleted: hook, onFailed: hook });
      await queue.add(0, { id });
      await Promise.allSettled([queue.result(id)]);
      await worker.close();
      expect(calls[0]).toEqual([{ id, data: 0, attempt }, value]);
      await expect.poll(() => calls.slice(1), { timeout: 20_000 }).toEqual([state]);
      calls.length = 0;
    }
    expect(log.error).toHaveBeenCalledTimes(4);
  });

  it('calls no hook for a job that the worker has lost or released', async () => {
    const { world, a } = threeProcesses();
    const [{ runs, handler }, hook] = [held(), vi.fn()];
    const worker = queueIn(a).process(handler, { concurrency: 2, onCompleted: hook, onFailed: hook });
    await queueIn(a).addBulk([{ data: 0 }, { data: 1 }]);
    await world.settle();
    await a.kv.delete((await world.keys())[0]!);
    runs[0]!.finish();
    await worker.close({ signal: AbortSignal.abort() });
    expect(hook).not.toHaveBeenCalled();
  });
});

describe('typical mistakes', () => {
  it("explain BullMQ's add(name, data, options), its limiter, and a forgotten await", async () => {
    const { a } = threeProcesses();
    const queue = queueIn(a);
    const add = queue.add.bind(queue) as (...args: unknown[]) => Promise<unknown>;
    expect((await failure(add('email', { id: '7' }, { delay: 5 }))).message).toContain('add(data, options)');
    expect((await failure(add('email', { to: 'ann' }))).message).toContain('add(data, options)');
    for (const limiter of [{ max: 1, duration: 1 }, { take: vi.fn() }] as never[])
      expect(() => queue.process(vi.fn(), { limiter })).toThrow(/createRateLimiter/);
    expect(() => queue.process(vi.fn(), { onFailed: 1 as never })).toThrow(/onFailed/);
    expect(() => createQueue(Promise.resolve(a.kv) as never, { name: 'q' })).toThrow(/a promise: await it/);
    for (const resultRetentionMs of [0, Infinity, '1' as never])
      expect(() => queueIn(a, { resultRetentionMs })).toThrow(/resultRetentionMs/);
  });

  it('lets a type that names no result accept any queue', () => {
    const queue: Queue<number> = createQueue<number, string>(threeProcesses().a.kv, { name: 'q' });
    const inferred: Queue<number> = createQueue(threeProcesses().a.kv, { name: 'q' });
    expect([queue.name, inferred.name]).toEqual(['q', 'q']);
  });
});
