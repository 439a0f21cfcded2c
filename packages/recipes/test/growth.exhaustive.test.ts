import { setImmediate as turn } from 'node:timers/promises';
import { createBarriers, createCron, createElections, createLocks } from '@coterie/recipes';
import { describe, expect, test, vi } from 'vitest';
import { ticketsOf, type Queue } from '../src/kernel/queue.js';
import { viewOf } from '../src/kernel/queue-view.js';
import { sessionsOf } from '../src/kernel/sessions.js';
import { failure, threeProcesses, World, type Process } from './world.js';

const many = <T>(count: number, make: (n: number) => Promise<T>): Promise<T[]> =>
  Promise.all(Array.from({ length: count }, (_, n) => make(n)));
const locksOf = ({ kv, clock }: Process) => createLocks(kv, { clock });
const semaphoreOf = (process: Process, limit: number) => locksOf(process).semaphore('gpu', { limit });

describe('beside many holders', () => {
  const holders = 40;
  test.each([
    ['acquire', (process: Process) => semaphoreOf(process, 100).acquire()],
    ['tryAcquire', (process: Process) => semaphoreOf(process, 100).tryAcquire()],
    ['a read lock', (process: Process) => locksOf(process).rw('file').read()],
  ])('%s reads the queue once, not on every call', async (_name, take) => {
    const { world, a, b } = threeProcesses();
    await many(holders, () => take(a));
    await (await take(b))!.release();
    const opened = b.watchesOpened;
    const range = vi.spyOn(world.engine, 'range');
    for (let n = 0; n < 5; n++) await (await take(b))!.release();
    expect([b.watchesOpened - opened, range.mock.calls.length]).toEqual([0, 0]);
  });

  test('the limit holds for a process that follows the queue between its calls', async () => {
    const { world, a, b } = threeProcesses();
    const [own, other] = [semaphoreOf(a, holders + 2), semaphoreOf(b, holders + 2)];
    const held = await many(holders, () => other.acquire());
    await own.run(() => undefined);
    const two = await other.acquire({ permits: 2 });
    expect(await own.tryAcquire()).toBeUndefined();
    await two.release();
    expect(await own.tryAcquire({ permits: 3 })).toBeUndefined();
    await world.settle();
    await own.run(() => other.setLimit(holders - 1));
    let admitted = false;
    void own.acquire().then(() => (admitted = true));
    await held[0]!.release();
    await world.settle();
    expect(admitted).toBe(false);
    await held[1]!.release();
    await world.settle();
    expect(admitted).toBe(true);
  });

  test.each([
    ['its session ends', (world: World) => world.pass(21_000)],
    ['others use the queue more', (_world: World, a: Process) => many(holders, () => semaphoreOf(a, 100).run(() => 0))],
  ])('a process stops following the queue when %s', async (name, after) => {
    const { world, a, b } = threeProcesses();
    await many(holders, () => semaphoreOf(a, 100).acquire());
    await semaphoreOf(b, 100).run(() => undefined);
    // The other one is the session's watch for notices.
    expect(b.openWatches).toBe(2);
    await after(world, a);
    await world.settle();
    expect(b.openWatches).toBe(name === 'its session ends' ? 0 : 1);
  });

  test('an entry is not mistaken for a deleted one, whichever microtask its wait starts in', async () => {
    const { kv, clock } = new World().process('a');
    const tickets = ticketsOf(kv);
    const queue: Queue = { name: 'queue', prefix: 'queue/', rule: ({ entries }) => entries };
    const session = await sessionsOf(kv, { clock }).open();
    const put = (key: string) => tickets.put(key, { member: 'a' });
    let revision = Math.max(...(await many(holders, (n) => put(`queue/held-${n}`))).map((done) => done.revision));
    for (let delay = 0; delay < 60; delay++) {
      const key = `queue/${delay}`;
      const written = put(key);
      for (let n = 0; n < delay; n++) await Promise.resolve();
      const view = viewOf(tickets, queue, session);
      expect(await view.admitted(key, ++revision, false)).toBe(revision);
      view.leave(key);
      await written;
      await turn();
    }
  });
});

test('parties of one process that count a latch down together share one write', async () => {
  const a = new World().process('a');
  const latch = () => createBarriers(a.kv, { clock: a.clock }).latch('warm');
  await latch().init(50);
  const counted = many(50, (n) => latch().countDown(`party-${n}`));
  expect(await counted).toEqual(Array.from({ length: 50 }, (_, n) => 49 - n));
  expect(a.writes).toBe(2);
});

/** The most that a counter grows in one event-loop iteration until the work has ended. */
async function mostPerTurn(count: () => number, work: () => Promise<unknown>): Promise<number> {
  const state = { done: false };
  let [before, most] = [count(), 0];
  const working = work().finally(() => (state.done = true));
  do {
    await turn();
    [before, most] = [count(), Math.max(most, count() - before)];
  } while (!state.done);
  await working;
  return most;
}

describe('work that starts together is spread over event-loop iterations', () => {
  const calls = 300;
  test.each([
    ['one mutex', (a: Process) => locksOf(a).mutex('one').tryAcquire()],
    ['many mutexes', (a: Process, n: number) => locksOf(a).mutex(`name-${n}`).acquire()],
    ['elections', ({ kv, clock }: Process, n: number) => createElections(kv, { clock }).election(`e${n}`).campaign()],
  ])('%s', async (_name, call) => {
    const a = new World().process('a');
    const work = () => many<unknown>(calls, (n) => call(a, n));
    expect(await mostPerTurn(() => a.writes, work)).toBeLessThan(calls / 2);
  });

  test('also when commits are slow, and a caller that gives up meanwhile takes no capacity with it', async () => {
    const { world, a } = threeProcesses();
    await locksOf(a).mutex('first').acquire();
    const [before, giveUp] = [a.writes, new AbortController()];
    a.cut = true;
    const acquired = many(calls, (n) => locksOf(a).mutex(`name-${n}`).acquire());
    const abandoned = many(calls, (n) => failure(locksOf(a).mutex(`other-${n}`).acquire({ signal: giveUp.signal })));
    for (let n = 0; n < 3; n++) await world.settle();
    expect(a.writes - before).toBeLessThan(calls / 2);
    giveUp.abort();
    await abandoned;
    a.cut = false;
    expect(await acquired).toHaveLength(calls);
    expect(await locksOf(a).mutex('last').tryAcquire()).toBeDefined();
  });

  test('the functions of free locks, even if one commit grants them all', async () => {
    const { world, a } = threeProcesses();
    await locksOf(a).mutex('first').acquire();
    let started = 0;
    a.cut = true;
    const runs = many(calls, (n) =>
      locksOf(a)
        .mutex(`name-${n}`)
        .run(() => started++),
    );
    for (let n = 0; n < 3; n++) await world.settle();
    const work = () => ((a.cut = false), runs);
    expect(await mostPerTurn(() => started, work)).toBeLessThanOrEqual(64);
  });

  test('waits at a barrier', async () => {
    const { world, a } = threeProcesses();
    const barrier = createBarriers(a.kv, { clock: a.clock }).barrier('open');
    const { mock } = vi.spyOn(world.engine, 'range');
    const work = () => many(calls, () => barrier.wait());
    expect(await mostPerTurn(() => mock.calls.length, work)).toBeLessThan(calls / 2);
  });

  test('the callers of one mutex keep their order', async () => {
    const mutex = locksOf(new World().process('a')).mutex('one');
    const order: number[] = [];
    await many(100, (n) => mutex.run(() => order.push(n)));
    expect(order).toEqual(Array.from({ length: 100 }, (_, n) => n));
  });

  test('jobs that are scheduled together and due together, without a new watch per run', async () => {
    const { world, a } = threeProcesses();
    const cron = createCron(a.kv, { clock: a.clock });
    const jobs = 150;
    let runs = 0;
    const schedule = () => many(jobs, (n) => cron.schedule(`job-${n}`, '* * * * * *', () => runs++));
    expect(await mostPerTurn(() => a.writes, schedule)).toBeLessThan(jobs);
    while (a.openWatches < jobs) await turn();
    await world.settle();
    const opened = a.watchesOpened;
    const due = async () => {
      await world.pass(1_000);
      while (runs < jobs) await turn();
    };
    expect(await mostPerTurn(() => runs, due)).toBeLessThan(jobs / 2);
    // The session's watch for notices opens with the first run.
    expect(a.watchesOpened - opened).toBeLessThan(jobs / 10);
    await a.close();
  });
});
