import { describe, expect, it } from 'vitest';
import { failure, threeProcesses } from '../world.js';
import { counted, held, queueIn, upTo } from './support.js';

describe('order', () => {
  it('starts lower priorities first, and each priority in the order of adding, across processes and transactions', async () => {
    const { world, a, b, c } = threeProcesses();
    const [inA, inB] = [queueIn(a), queueIn(b)];
    const [builtFirst, builtSecond] = [inB.addOp('e'), inB.addOp('d')];
    await inA.add('last', { priority: 10 });
    await inB.add('a', { id: 'z' });
    await inA.addBulk([{ data: 'b', id: 'y' }, { data: 'later', priority: 9 }, { data: 'c' }]);
    await b.kv.txn({ success: [builtSecond, b.kv.op.put('order', 'paid'), builtFirst] });
    const seen: unknown[] = [];
    queueIn(c).process((job) => seen.push(job.data), { concurrency: 3 });
    await world.settle();
    expect(seen).toEqual(['a', 'b', 'c', 'd', 'e', 'later', 'last']);
    expect(await world.keys()).toEqual([]);
  });

  it('adds nothing in a branch that does not run', async () => {
    const { a } = threeProcesses();
    await a.kv.txn({ compare: [a.kv.cmp.version('x', '>', 0)], success: [queueIn(a).addOp(1)] });
    expect(await queueIn(a).counts()).toEqual(counted({}));
  });

  it('keeps queues of similar names, and of other namespaces, apart', async () => {
    const { world, a } = threeProcesses();
    const names = ['q', 'q/waiting', 'q%2Fwaiting', 'qq', 'ü\n'];
    const queues = [
      ...names.map((name) => queueIn(a, { name })),
      queueIn({ clock: a.clock, kv: a.kv.namespace('n/') }),
    ];
    for (const [at, queue] of queues.entries()) await queue.add(at, { id: 'a/%2F\nü' });
    const seen: unknown[] = [];
    for (const [at, queue] of queues.entries()) queue.process(({ data, id }) => seen.push([at, data, id]));
    await world.settle();
    expect(seen.sort()).toEqual(queues.map((_, at) => [at, at, 'a/%2F\nü']));
  });
});

describe('delays and retries', () => {
  it('starts a delayed job on time, with no worker slot used before', async () => {
    const { world, a, b } = threeProcesses();
    const seen: unknown[] = [];
    queueIn(b).process((job) => seen.push(job.data));
    await queueIn(a).add('late', { delayMs: 5_000 });
    await queueIn(a).add('now');
    await world.pass(4_900);
    expect([seen, await queueIn(a).counts()]).toEqual([['now'], counted({ delayed: 1 })]);
    await world.pass(200);
    expect(seen).toEqual(['now', 'late']);
  });

  it('backs off exponentially up to a limit, with the original data, and then keeps the job with its error', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn<{ n: number }>(a, { backoff: { type: 'exponential', delayMs: 200, maxDelayMs: 500 } });
    const startMs = a.clock.ms;
    const starts: unknown[] = [];
    queue.process((job) => {
      starts.push([job.attempt, job.data.n++, Math.floor((a.clock.ms - startMs) / 100)]);
      throw new RangeError('boom');
    });
    const { id } = await queue.add({ n: 7 }, { attempts: 4 });
    await world.settle();
    await world.pass(2_000, 10);
    expect(starts).toEqual([0, 2, 6, expect.toBeOneOf([11, 12])].map((time, at) => [at + 1, 7, time]));
    const failed = {
      id,
      data: { n: 7 },
      attempts: 4,
      error: 'RangeError: boom',
      stack: expect.stringContaining(' at '),
    };
    expect(await queue.failed()).toMatchObject([failed]);
  });

  it('retries behind the jobs that are waiting, where the job can still be cancelled', async () => {
    const { world, a } = threeProcesses();
    const [queue, { runs, handler }] = [queueIn(a, { attempts: 9, backoff: 0 }), held()];
    await queue.addBulk([{ data: 'dead', id: 'dead' }, { data: 'healthy' }]);
    queue.process(handler);
    await world.settle();
    runs[0]!.fail(new Error('no'));
    await world.settle();
    expect([runs.map(({ job }) => job.data), await queue.cancel('dead')]).toEqual([['dead', 'healthy'], true]);
  });

  it('frees the id of a job that was deleted by hand', async () => {
    const { a } = threeProcesses();
    await queueIn(a).add(0, { id: 'x' });
    await a.kv.delete({ prefix: '~recipes/queue/q/waiting/' });
    expect([await queueIn(a).cancel('x'), (await queueIn(a).add(1, { id: 'x' })).added]).toEqual([false, true]);
  });

  it('cancels by a generated id', async () => {
    const { a } = threeProcesses();
    const added = await queueIn(a).addBulk([{ data: 0 }, { data: 1 }, { data: 2, delayMs: 500 }]);
    for (const { id } of added.slice(1)) expect(await queueIn(a).cancel(id)).toBe(true);
    expect(await queueIn(a).counts()).toEqual(counted({ waiting: 1 }));
  });

  const unreadable = new Proxy({}, { get: (_, key) => (key === 'then' ? undefined : JSON.parse('')) });
  const refused = Object.assign(new Error('no route'), { code: 'EHOSTUNREACH' });
  it.each<[unknown, string]>([
    ['text', 'text'],
    [undefined, 'undefined'],
    [{ status: 503 }, '{"status":503}'],
    [
      new Error('x', { cause: { status: 401, id: 1n, headers: { authorization: 's' } } }),
      'Error: x; caused by {"status":401}',
    ],
    [{ cause: unreadable, message: 'x' }, 'Error: x; caused by the handler threw a value that cannot be read'],
    [{ message: 'x'.repeat(1e6) }, `Error: ${'x'.repeat(1_993)}`],
    [new Error('a,"data":"\ud800'), 'Error: a,"data":"\ud800'],
    [
      new TypeError('fetch failed', { cause: new AggregateError([refused], 'all') }),
      'TypeError: fetch failed; caused by AggregateError: all; caused by Error: no route (EHOSTUNREACH)',
    ],
  ])('stores whatever was thrown: %#', async (thrown, error) => {
    const { world, a } = threeProcesses();
    // eslint-disable-next-line @typescript-eslint/prefer-promise-reject-errors -- a handler may reject with anything
    queueIn(a).process(() => Promise.reject(thrown));
    await queueIn(a).add(1);
    await world.settle();
    expect(await queueIn(a).failed()).toMatchObject([{ error, data: 1 }]);
  });
});

it('cancels a waiting or delayed job by its id, but not a running one', async () => {
  const { world, a } = threeProcesses();
  const queue = queueIn(a);
  const ids = ['running', 'waiting', 'x/waiting', 'delayed'];
  await queue.addBulk(ids.map((id, priority) => ({ data: id, id, priority, delayMs: id === 'delayed' ? 500 : 0 })));
  const { runs, handler } = held();
  queue.process(handler);
  await world.settle();
  const cancel = ['running', 'waiting', 'waiting', 'delayed', 'unknown'];
  expect(await Promise.all(cancel.map((id) => queue.cancel(id)))).toEqual([false, true, false, true, false]);
  expect((await queue.add('again', { id: 'delayed', priority: 9 })).added).toBe(true);
  for (const at of upTo(3)) {
    runs[at]!.finish();
    await world.pass(600);
  }
  expect([runs.map(({ job }) => job.data), await world.keys()]).toEqual([['running', 'x/waiting', 'again'], []]);
});

describe('failed jobs', () => {
  async function failing() {
    const { world, a } = threeProcesses();
    const queue = queueIn(a, { failedRetentionMs: 3_000 });
    const fail = async (...jobs: { data: unknown; id?: string; priority?: number }[]) => {
      const worker = queue.process(() => Promise.reject(new Error('no')));
      await queue.addBulk(jobs);
      await world.settle();
      await worker.close();
    };
    return { world, a, queue, fail };
  }

  it('are listed in pages, and expire', async () => {
    const { world, queue, fail } = await failing();
    await fail({ data: 1, id: 'x' }, { data: 3, id: 'y' });
    await fail({ data: 2, id: 'x' });
    const [first] = await queue.failed({ limit: 1 });
    expect([first, ...(await queue.failed({ after: first!.cursor }))].map((job) => job!.data)).toEqual([1, 2, 3]);
    await world.pass(3_100);
    expect(await world.keys()).toEqual([]);
  });

  it('are retried once, with their priority and all attempts', async () => {
    const { world, queue, fail } = await failing();
    await fail({ data: 'again', id: 'x', priority: 5 });
    expect(await Promise.all([queue.retry('x'), queue.retry('x'), queue.retry('y')])).toEqual([true, false, false]);
    await queue.add('first');
    expect((await queue.add('duplicate', { id: 'x' })).added).toBe(false);
    const seen: unknown[] = [];
    queue.process((job) => seen.push(job.data, job.attempt));
    await world.settle();
    expect(seen).toEqual(['first', 1, 'again', 1]);
  });

  it('of one id are retried oldest first, or selected by their cursor', async () => {
    const { queue, fail } = await failing();
    await fail({ data: 1, id: 'x', priority: 1 });
    await fail({ data: 2, id: 'x', priority: 2 });
    await fail({ data: 3, id: 'x', priority: 0 });
    await queue.retry('x');
    const failed = await queue.failed();
    expect(failed.map(({ data }) => data)).toEqual([2, 3]);
    const { cursor } = failed[1]!;
    expect([await queue.remove('x', { cursor }), await queue.cancel('x')]).toEqual([true, true]);
    expect([await queue.retry('x', { cursor }), await queue.failed()]).toEqual([false, [failed[0]]]);
    expect(await failure(queue.retry('y', { cursor }))).toMatchObject({ argument: 'cursor' });
  });

  it('do not free or take the id of a newer job (bullmq#3232)', async () => {
    const { queue, fail } = await failing();
    await fail({ data: 'old', id: 'x' });
    expect(await queue.add('new', { id: 'x' })).toEqual({ id: 'x', added: true });
    expect([await queue.retry('x'), await queue.remove('x'), await queue.remove('x')]).toEqual([false, true, false]);
    expect((await queue.add('newer', { id: 'x' })).added).toBe(false);
    expect(await queue.counts()).toEqual(counted({ waiting: 1 }));
  });

  it('include a value that is not a job, which blocks nothing', async () => {
    const { world, a, queue } = await failing();
    await a.kv.put('~recipes/queue/q/waiting/0', 'by hand');
    await a.kv.put('~recipes/queue/q/waiting/1', '{"attempts":1,"backoffMs":[0,0],"data":half}');
    await queue.add('good');
    const seen: unknown[] = [];
    queue.process((job) => seen.push(job.data));
    await world.settle();
    expect(seen).toEqual(['good']);
    expect(await queue.failed()).toMatchObject([
      { data: 'by hand', error: 'the stored value is not a job' },
      { data: 'half' },
    ]);
  });
});

it('deduplicates by id while a job is delayed, running or between attempts, and not afterwards', async () => {
  const { world, a } = threeProcesses();
  const [queue, { runs, handler }] = [queueIn(a), held()];
  const isAdded = async () => (await queue.add(0, { id: 'x' })).added;
  const twice = [1, 2].map((data) => ({ data, id: 'x', delayMs: 100, attempts: 2, backoff: 100 }));
  expect((await queue.addBulk(twice)).map(({ added }) => added)).toEqual([true, false]);
  queue.process(handler);
  for (const end of [() => runs[0]!.fail(new Error('no')), () => runs[1]!.finish()]) {
    expect(await isAdded()).toBe(false);
    await world.pass(200);
    expect(await isAdded()).toBe(false);
    end();
    await world.settle();
  }
  expect([runs.map(({ job }) => job.data), await isAdded()]).toEqual([[1, 1], true]);
});

it('pauses all workers, including later ones, and resumes them', async () => {
  const { world, a, b, c } = threeProcesses();
  const seen: unknown[] = [];
  queueIn(b).process((job) => seen.push(job.data));
  await world.settle();
  await queueIn(a).pause();
  await queueIn(a).add(1);
  queueIn(c).process((job) => seen.push(job.data));
  await world.pass(1_000);
  expect([seen, b.writes, c.writes, await queueIn(c).isPaused()]).toEqual([[], 0, 0, true]);
  await queueIn(a).resume();
  await world.settle();
  expect(seen).toEqual([1]);
});

describe('bad input', () => {
  const cyclic: Record<string, unknown> = {};
  cyclic['self'] = cyclic;
  it.each<[unknown, object, string]>([
    [undefined, {}, 'data'],
    [cyclic, {}, 'data'],
    [new Map([[1, 2]]), {}, 'data'],
    [1, { id: 42 }, 'id'],
    [1, { id: '' }, 'id'],
    [1, { id: 'ü'.repeat(129) }, 'id'],
    [1, { delayMs: -1 }, 'delayMs'],
    [1, { delayMs: Number.NaN }, 'delayMs'],
    [1, { delay: 5 }, 'options.delay'],
    [1, { priority: 1.5 }, 'priority'],
    [1, { attempts: 0 }, 'attempts'],
    [1, { backoff: '1s' }, 'backoff'],
    [1, { backoff: { type: 'fixed', delay: 5 } }, 'options.delay'],
    [1, { backoff: { type: 'exponential', delayMs: 5, maxDelayMs: 4 } }, 'backoff.maxDelayMs'],
  ])('%# is refused before anything is written', async (data, opts, argument) => {
    const { a } = threeProcesses();
    const error = { code: 'ERR_INVALID_ARGUMENT', argument };
    const bulk = [...upTo(1_001).map(() => ({ data: 0 })), { data, ...opts }];
    expect(await failure(queueIn(a).add(data, opts))).toMatchObject(error);
    expect(await failure(queueIn(a).addBulk(bulk))).toMatchObject({
      ...error,
      message: expect.stringMatching(/^jobs\[1001\]: /),
    });
    expect(() => queueIn(a).addOp(data, opts)).toThrow(expect.objectContaining(error));
    expect(a.writes).toBe(0);
  });

  it('ends at 256 KiB, and bulks of such jobs are split', async () => {
    const { a } = threeProcesses();
    const largest = 'x'.repeat(256 * 1024 - 2);
    expect((await failure(queueIn(a).add(`${largest}x`))).code).toBe('ERR_TOO_LARGE');
    expect(await queueIn(a).addBulk(upTo(7).map((at) => ({ data: largest, id: String(at) })))).toHaveLength(7);
    expect(a.writes).toBe(3);
  });

  it('says how much of a bulk was stored', async () => {
    const { a } = threeProcesses();
    a.fates.push('answered', 'lost');
    const error = await failure(queueIn(a).addBulk(upTo(4).map(() => ({ data: 'x'.repeat(250_000) }))));
    expect(error).toMatchObject({
      code: 'ERR_TIMEOUT',
      outcome: 'unknown',
      message: expect.stringMatching(/after its first 3 jobs/),
    });
  });
});
