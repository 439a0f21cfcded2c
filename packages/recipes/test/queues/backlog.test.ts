import { CoterieError } from '@coterie/errors';
import type { Jsonified } from '@coterie/kv';
import { describe, expect, it, vi } from 'vitest';
import { createLocks, type Queue, type ListedJob, type QueueListState } from '../../src/index.js';
import { failure, threeProcesses, type World } from '../world.js';
import { counted, held, queueIn, upTo } from './support.js';

const prefix = '~recipes/queue/q/';
const hourMs = 3_600_000;
const jobs = (count: number, opts = {}) => upTo(count).map((data) => ({ data, ...opts }));
const named = (count: number) => upTo(count).map((data) => ({ data, id: `job/${data}` }));

async function listAll<T>(queue: Queue<T>, state: QueueListState, limit = 200): Promise<ListedJob<Jsonified<T>>[]> {
  const all: ListedJob<Jsonified<T>>[] = [];
  for (;;) {
    const page = await queue.list(state, { limit, after: all.at(-1)?.cursor });
    if (page.length === 0) return all;
    all.push(...page);
  }
}

const dataIn = async <T>(queue: Queue<T>, state: QueueListState) =>
  (await listAll(queue, state)).map(({ data }) => data);

/** Runs `act` after each range read, before its caller gets the result. The reads of `act` do not count. */
function afterReads(world: World, act: (read: number) => unknown): void {
  const range = world.engine.range.bind(world.engine);
  let reads = 0;
  let isActing = false;
  vi.spyOn(world.engine, 'range').mockImplementation(async (...args) => {
    const result = await range(...args);
    if (isActing) return result;
    isActing = true;
    await act(reads++);
    isActing = false;
    return result;
  });
}

describe('list', () => {
  it.each([1, 2, 200])('lists each state by priority and age, in pages of %i', async (limit) => {
    const { world, a } = threeProcesses();
    const queue = queueIn<string>(a, { attempts: 3, backoff: hourMs });
    const { runs, handler } = held<string>();
    await queue.addBulk(['retry', 'running'].map((data) => ({ data, id: data, priority: 1 })));
    queue.process(handler, { concurrency: 2 });
    await world.settle();
    await queue.pause();
    runs[0]!.fail(new Error('refused'));
    await world.settle();
    await queue.addBulk([
      { data: 'low', priority: 2 ** 21 - 1, id: 'a/%2F\nü' },
      { data: 'first' },
      { data: 'second' },
      { data: 'due last', delayMs: 9 * hourMs },
      { data: 'due first', delayMs: 1_000 },
    ]);
    expect(await listAll(queue, 'waiting', limit)).toMatchObject([
      { data: 'first', priority: 0, attempts: 0 },
      { data: 'second' },
      { data: 'low', id: 'a/%2F\nü', priority: 2 ** 21 - 1, cursor: expect.stringMatching(/^\w[\w-]+$/) },
    ]);
    expect(await listAll(queue, 'delayed', limit)).toMatchObject([
      { data: 'due last' },
      { data: 'due first' },
      { id: 'retry', attempts: 1, priority: 1 },
    ]);
    expect(await listAll(queue, 'active', limit)).toMatchObject([{ id: 'running', attempts: 0 }]);
  });

  it('has pages of 100 by default, and continues after a job that is gone', async () => {
    const queue = queueIn<number>(threeProcesses().a);
    await queue.addBulk(named(102));
    const { id, data, cursor } = (await queue.list('waiting')).at(-1)!;
    await queue.cancel(id);
    expect([data, await queue.list('waiting', { after: cursor })]).toMatchObject([99, [{ data: 100 }, { data: 101 }]]);
  });

  it('refuses a cursor of another state or queue, and any other text', async () => {
    const { a } = threeProcesses();
    const [queue, other] = [queueIn(a), queueIn(a, { name: 'qq' })];
    for (const each of [queue, other]) await each.addBulk([{ data: 1 }, { data: 2, delayMs: hourMs }]);
    const pages = await Promise.all([queue.list('waiting'), queue.list('delayed'), other.list('waiting')]);
    const [own, ...foreign] = pages.map(([job]) => job!.cursor);
    const tooLong = Buffer.from(`q/waiting/${'x'.repeat(5_000)}`).toString('base64url');
    for (const after of [...foreign, `${own} `, tooLong, 'garbage', '\ud800', 1, null, {}])
      expect(await failure(queue.list('waiting', { after: after as never }))).toMatchObject({
        code: 'ERR_INVALID_ARGUMENT',
        argument: 'after',
      });
  });

  it('lists and drains keys and values that were written by hand', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a);
    await queue.add(1, { id: 'edited' });
    await a.kv.put((await world.keys()).at(-1)!, 'no job');
    await a.kv.put(`${prefix}waiting/stray`, '{"attempts":1,"backoffMs":[0,0],"data":no JSON}');
    expect(await listAll(queue, 'waiting', 1)).toMatchObject([
      { id: 'edited', data: 'no job' },
      { id: '?stray', data: 'no JSON', priority: 0 },
    ]);
    expect([await queue.drain(), await world.keys()]).toEqual([2, []]);
  });
});

describe('counts with a limit', () => {
  it.each([1, 3, 1_000, 1_001, 1_002, 2_000])('stops each state at %i', async (limit) => {
    const queue = queueIn(threeProcesses().a);
    await queue.addBulk([...jobs(1_002), ...jobs(3, { delayMs: hourMs })]);
    const expected = { waiting: Math.min(limit, 1_002), delayed: Math.min(limit, 3) };
    expect(await queue.counts({ limit })).toEqual(counted(expected));
  });

  it('reads all states and pages at one revision', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a);
    await queue.addBulk(jobs(1_001));
    afterReads(world, () => queue.add('new'));
    expect(await queue.counts({ limit: 5_000 })).toEqual(counted({ waiting: 1_001 }));
  });

  it('reads all pages of the running jobs, which it counts first, at one revision', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a);
    const { runs, handler } = held();
    await queue.addBulk(jobs(1_001));
    for (const concurrency of [1_000, 1]) queue.process(handler, { concurrency });
    await world.settle();
    afterReads(world, async () => {
      for (const run of runs) run.finish();
      await world.settle();
    });
    expect(await queue.counts({ limit: 5_000 })).toEqual(counted({ active: 1_001 }));
    expect(await queue.counts()).toEqual(counted({}));
  });
});

describe('drain', () => {
  it('leaves running, failed and delayed jobs, retries, the pause, and other queues', async () => {
    const { world, a } = threeProcesses();
    const queue = queueIn<string>(a, { backoff: hourMs });
    const others = [queueIn(a, { name: 'qq' }), queueIn({ clock: a.clock, kv: a.kv.namespace('n/') })];
    const { runs, handler } = held<string>();
    await queue.addBulk([{ data: 'failed' }, { data: 'retry', attempts: 2 }, { data: 'running' }]);
    queue.process(handler, { concurrency: 3 });
    await world.settle();
    await queue.pause();
    for (const { fail } of runs.slice(0, 2)) fail(new Error('refused'));
    await world.settle();
    for (const each of [queue, ...others]) await each.addBulk([{ data: 'now' }, { data: 'later', delayMs: hourMs }]);
    expect([await queue.drain(), await queue.counts()]).toEqual([1, counted({ delayed: 2, active: 1, failed: 1 })]);
    expect([await queue.drain({ delayed: true }), await queue.counts()]).toEqual([
      2,
      counted({ active: 1, failed: 1 }),
    ]);
    expect([await queue.drain(), await queue.isPaused()]).toEqual([0, true]);
    for (const each of others) expect(await each.counts()).toEqual(counted({ waiting: 1, delayed: 1 }));
  });

  it.each([undefined, hourMs])('leaves no key of several pages, with a retention of %s', async (resultRetentionMs) => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a, { resultRetentionMs });
    await queue.addBulk([...jobs(600, { priority: 3 }), ...named(450), ...jobs(2, { delayMs: hourMs })]);
    const result = failure(queue.result('job/449'));
    await world.settle();
    expect([await queue.drain({ delayed: true }), await world.keys()]).toEqual([1_052, []]);
    expect(await result).toMatchObject({ code: 'ERR_RESULT_GONE' });
  });

  it('keeps the id of a second job that was given the generated id of a removed one', async () => {
    const queue = queueIn(threeProcesses().a);
    const { id } = await queue.add('first');
    await queue.add('second', { id, delayMs: hourMs });
    expect([await queue.drain(), await queue.add('third', { id })]).toEqual([1, { id, added: false }]);
  });

  it('removes a job that was added before the call, and none that was added after it, without any await', async () => {
    const { a } = threeProcesses();
    const queue = queueIn(a);
    // Holds the writes back, but not the reads.
    a.cut = true;
    const calls = Promise.all([queue.add('before'), queue.drain(), queue.add('after')]);
    await a.kv.get('key');
    a.cut = false;
    expect([(await calls)[1], await dataIn(queue, 'waiting')]).toEqual([1, ['after']]);
  });

  it.each([150, 1_005, 2_500])('lets a worker run only the first of %i jobs, and skip none', async (count) => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk(jobs(count));
    const ran: number[] = [];
    queueIn<number>(b).process(({ data }) => void ran.push(data), { concurrency: 2 });
    const removed = await queueIn(a).drain();
    await world.settle();
    expect(ran).toEqual(upTo(count - removed));
    expect(ran).not.toHaveLength(0);
  });

  it.each([
    ['one priority', () => 11],
    ['rising priorities', (read: number) => 13 + read],
    ['falling priorities', (read: number) => 9 - read],
  ])('ends although a producer adds more than a page per read, with %s', async (_, priorityAt) => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk([10, 11, 12].map((priority) => ({ data: 'old', priority })));
    afterReads(world, async (read) => {
      expect(read).toBeLessThan(4);
      await queueIn(b).addBulk(jobs(1_001, { priority: priorityAt(read) }));
    });
    expect(await queueIn(a).drain()).toBe(3);
  });

  it.each([false, true])('goes on after a page of jobs that have become due, with delayed: %s', async (delayed) => {
    const { world, a } = threeProcesses();
    const queue = queueIn(a);
    await queue.addBulk([{ data: 'on the second page' }, ...jobs(1_000, { delayMs: 100 })]);
    afterReads(world, (read) => read === 0 && world.pass(300));
    const waiting = delayed ? 0 : 1_000;
    expect([await queue.drain({ delayed }), await queue.counts()]).toEqual([1_001 - waiting, counted({ waiting })]);
  });

  it('goes on after a page of jobs that were copied from a store with a higher revision', async () => {
    const source = threeProcesses().a;
    for (const value of upTo(20)) await source.kv.put('key', String(value));
    await queueIn(source).addBulk(jobs(1_001));
    const { a } = threeProcesses();
    const copies = [];
    for await (const { key, value } of source.kv.iterate({ prefix })) copies.push(a.kv.op.put(key, value));
    while (copies.length > 0) await a.kv.txn({ success: copies.splice(0, 100) });
    expect([await queueIn(a).drain(), await queueIn(a).counts()]).toEqual([1_001, counted({})]);
  });

  it('needs no history', async () => {
    const { world, a, b } = threeProcesses();
    await queueIn(a).addBulk(jobs(1_001));
    afterReads(world, async () => b.kv.compact((await b.kv.put('key', '')).revision));
    expect(await queueIn(a).drain()).toBe(1_001);
  });

  it('splits a transaction that is too large', async () => {
    const { a } = threeProcesses();
    const queue = queueIn(a, { name: '/'.repeat(1_024) });
    await queue.addBulk(upTo(100).map((data) => ({ data, id: `${'/'.repeat(250)}${data}` })));
    expect([await queue.drain(), await queue.counts()]).toEqual([100, counted({})]);
  });

  it("works in a lock's view while the lock is held", async () => {
    const { a } = threeProcesses();
    const lock = await createLocks(a.kv, { clock: a.clock }).mutex('m').acquire();
    const queue = queueIn({ clock: a.clock, kv: lock.kv });
    await queue.addBulk(jobs(150));
    expect(await queue.drain()).toBe(150);
    await queue.add('stays');
    await lock.release();
    expect(await failure(queue.drain())).toMatchObject({ code: 'ERR_LOCK_LOST', outcome: 'not-applied' });
    expect(await dataIn(queueIn(a), 'waiting')).toEqual(['stays']);
  });

  it('does not report the whole call as applied if the result of one transaction is lost', async () => {
    const { world, a } = threeProcesses();
    const lost = new CoterieError('ERR_RESULT_GONE', { message: 'the result is gone', outcome: 'applied' });
    vi.spyOn(world.engine, 'write').mockRejectedValueOnce(lost);
    expect(await failure(queueIn(a).drain())).toMatchObject({ code: lost.code, outcome: 'unknown' });
  });

  it.each(['ERR_ABORTED', 'ERR_TIMEOUT', 'ERR_CLOSED'])('says how far it got before %s', async (code) => {
    const { world, a, b } = threeProcesses();
    const stop = new AbortController();
    await queueIn(a).addBulk(jobs(1_001));
    afterReads(world, async (read) => {
      if (read !== 2) return;
      if (code === 'ERR_ABORTED') stop.abort();
      else await (code === 'ERR_TIMEOUT' ? world.pass(500) : a.close());
    });
    const error = await failure(queueIn(a).drain({ signal: stop.signal, timeoutMs: 500 }));
    expect(error).toMatchObject({ code, outcome: 'unknown', retryable: false });
    expect([error.message, await queueIn(b).drain()]).toEqual([expect.stringContaining('at least 1000 jobs'), 1]);
  });
});

// With `delayed`, a drain reads the first key and a page of each of the two states. Otherwise it makes two reads.
describe.each([false, true].flatMap((delayed) => upTo(delayed ? 4 : 2).map((read) => ({ delayed, read }))))(
  'drain({ delayed: $delayed }), if after its read $read',
  ({ delayed, read }) => {
    /** The queue has the waiting job `x`, and the delayed job `soon`. */
    async function drainDuring(act: (queue: Queue<string>, world: World) => unknown) {
      const { world, a, b } = threeProcesses();
      const queue = queueIn<string>(b);
      await queue.addBulk([
        { data: 'soon', id: 'soon', delayMs: 100 },
        { data: 'x', id: 'x' },
      ]);
      const action = vi.fn(act);
      afterReads(world, (at) => at === read && action(queue, world));
      const removed = await queueIn(a).drain({ delayed });
      expect(action).toHaveBeenCalledOnce();
      const { waiting, delayed: later, active } = await queue.counts();
      const ids = (await world.keys()).filter((key) => key.startsWith(`${prefix}ids/`));
      expect(ids).toHaveLength(waiting + later + active);
      return { removed: removed - Number(delayed), queue };
    }

    it('a delayed job becomes due', async () => {
      const { removed, queue } = await drainDuring((_, world) => world.pass(300));
      expect([removed, await dataIn(queue, 'waiting')]).toEqual([1, delayed ? [] : ['soon']]);
    });

    it('a worker claims a job', async () => {
      const { removed, queue } = await drainDuring((each, world) => (each.process(held().handler), world.settle()));
      expect([removed, await dataIn(queue, 'active')]).toEqual([0, ['x']]);
    });

    it('a job is canceled, and added again under its id', async () => {
      const { removed, queue } = await drainDuring(async (each) => {
        await each.cancel('x');
        await each.add('again', { id: 'x' });
      });
      expect([removed, await dataIn(queue, 'waiting')]).toEqual([0, ['again']]);
    });

    it('a job runs, throws, and waits for its next attempt', async () => {
      const { removed, queue } = await drainDuring(async (each, world) => {
        await each.add('retry', { id: 'retry', attempts: 2, backoff: 0 });
        const { runs, handler } = held<string>();
        each.process(handler, { concurrency: 2 });
        await world.settle();
        await each.pause();
        runs[1]!.fail(new Error('refused'));
        await world.settle();
      });
      expect([removed, await dataIn(queue, 'waiting')]).toEqual([0, ['retry']]);
    });

    it('jobs of any priority are added', async () => {
      const added = [0, 5].flatMap((priority) =>
        [0, hourMs].map((delayMs) => ({ data: 'new', id: `${priority} ${delayMs}`, priority, delayMs })),
      );
      const { removed, queue } = await drainDuring((each) => each.addBulk(added));
      expect([removed, await queue.counts()]).toEqual([1, counted({ waiting: 2, delayed: delayed ? 2 : 3 })]);
    });

    it('another drain removes the job', async () => {
      expect((await drainDuring((each) => each.drain())).removed).toBe(0);
    });
  },
);
