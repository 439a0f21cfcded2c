import { createBarriers, createLocks, type Round } from '@coterie/recipes';
import { describe, expect, test } from 'vitest';
import { failure, type Process, threeProcesses, World } from '../world.js';

const ttlMs = 10_000;
const barriersOf = ({ kv, clock }: Process) => createBarriers(kv, { clock, ttlMs });

/** Whether a promise has resolved by now. */
async function has(world: World, promise: Promise<unknown>): Promise<boolean> {
  let done = false;
  void promise.then(() => (done = true));
  await world.settle();
  return done;
}

describe('a barrier', () => {
  test('blocks waiters until it is released', async () => {
    const { world, a, b } = threeProcesses();
    await barriersOf(b).barrier('x').wait();
    expect(await barriersOf(a).barrier('x').hold()).toBe(true);
    expect(await barriersOf(b).barrier('x').hold()).toBe(false);
    const waiting = barriersOf(b).barrier('x').wait();
    expect(await has(world, waiting)).toBe(false);
    expect(await barriersOf(b).barrier('x').release()).toBe(true);
    expect(await has(world, waiting)).toBe(true);
    expect(await barriersOf(b).barrier('x').release()).toBe(false);
    expect(await world.keys()).toEqual([]);
  });

  test("that is ephemeral opens only when its holder's session expires", async () => {
    const { world, a, b } = threeProcesses();
    await barriersOf(a).barrier('x').hold({ ephemeral: true });
    const waiting = barriersOf(b).barrier('x').wait();
    await world.pass(4 * ttlMs);
    expect(await has(world, waiting)).toBe(false);
    a.cut = true;
    await world.pass(2 * ttlMs);
    expect(await has(world, waiting)).toBe(true);
  });

  test('that is ephemeral leaves no lease once any process has released it', async () => {
    const { world, a, b } = threeProcesses();
    const barrier = barriersOf(a).barrier('x');
    for (const by of [a, b]) {
      expect(await barrier.hold({ ephemeral: true })).toBe(true);
      await world.pass(4 * ttlMs);
      expect(await a.kv.leases()).toHaveLength(1);
      expect(await barriersOf(by).barrier('x').release()).toBe(true);
      await world.pass(3 * ttlMs);
      expect(await a.kv.leases()).toEqual([]);
    }
  });

  test('trap 20: a wait rejects with ERR_CLOSED when the store closes', async () => {
    const { world, a, b } = threeProcesses();
    await barriersOf(a).barrier('x').hold();
    const waiting = failure(barriersOf(b).barrier('x').wait());
    await world.settle();
    await b.close();
    expect((await waiting).code).toBe('ERR_CLOSED');
  });
});

describe('a latch', () => {
  test('trap 25: opens when all parties have counted down, and counts each once', async () => {
    const { world, a, b } = threeProcesses();
    const latch = barriersOf(a).latch('boot');
    const waiting = barriersOf(b).latch('boot').wait();
    expect((await failure(latch.countDown('a'))).code).toBe('ERR_CONFLICT');
    await latch.init(2);
    await barriersOf(b).latch('boot').init(2);
    expect((await failure(latch.init(3))).message).toMatch(/2 parties, not 3/);
    expect([await latch.countDown('a'), await latch.countDown('a')]).toEqual([1, 1]);
    expect(await has(world, waiting)).toBe(false);
    expect(await latch.countDown('b')).toBe(0);
    expect(await has(world, waiting)).toBe(true);
    // Somebody who starts later closes nothing.
    await latch.init(2);
    await latch.wait();
    expect([await latch.delete(), await latch.delete()]).toEqual([true, false]);
    expect(await world.keys()).toEqual([]);
  });

  test('calls that wait together share one failure, unless they have a timeout of their own', async () => {
    const { a } = threeProcesses();
    const latch = () => barriersOf(a).latch('boot');
    await latch().init(9);
    a.fates.push('lost');
    const failed = ['a', 'b', 'c'].map((party) => failure(latch().countDown(party)));
    const patient = latch().countDown('d', { timeoutMs: 60_000 });
    expect((await Promise.all(failed)).map(({ code }) => code)).toEqual(Array(3).fill('ERR_TIMEOUT'));
    expect(await patient).toBe(8);
  });

  test("one call's abort or timeout does not fail the others", async () => {
    const { world, a } = threeProcesses();
    const latch = barriersOf(a).latch('boot');
    await latch.init(9);
    a.cut = true;
    const abort = new AbortController();
    const failed = [{ signal: abort.signal }, { timeoutMs: 100 }].map((opts) => failure(latch.countDown('a', opts)));
    const other = latch.countDown('b');
    await world.settle();
    abort.abort();
    await world.pass(200);
    a.cut = false;
    expect((await Promise.all(failed)).map(({ code }) => code)).toEqual(['ERR_ABORTED', 'ERR_TIMEOUT']);
    expect(await other).toBe(8);
  });

  test('a countDown under a lost lock is not counted, even beside a concurrent valid one', async () => {
    const { a } = threeProcesses();
    const lock = await createLocks(a.kv, { clock: a.clock, ttlMs }).mutex('x').acquire();
    const [open, fenced] = [barriersOf(a).latch('boot'), createBarriers(lock.kv).latch('boot')];
    await open.init(9);
    await lock.release();
    const [, error] = await Promise.all([open.countDown('a'), failure(fenced.countDown('b'))]);
    expect([error.code, await open.countDown('a')]).toEqual(['ERR_LOCK_LOST', 8]);
  });
});

describe('a double barrier', () => {
  const enter = (process: Process, count = 2) => barriersOf(process).doubleBarrier('job', count).enter();

  test('trap 26: makes all parties enter together and leave together, in every round', async () => {
    const { world, a, b, c } = threeProcesses();
    for (let round = 0; round < 3; round++) {
      const first = enter(a);
      expect(await has(world, first)).toBe(false);
      const rounds = await Promise.all([first, enter(b)]);
      const left = rounds[0].leave();
      expect(await has(world, left)).toBe(false);
      await rounds[1].leave();
      expect(await has(world, left)).toBe(true);
    }
    expect(await world.keys()).toEqual([]);
    expect(await has(world, enter(c))).toBe(false);
  });

  test('trap 26: refuses a party beyond its count', async () => {
    const { world, a, b, c } = threeProcesses();
    const rounds = await Promise.all([enter(a), enter(b)]);
    expect((await failure(enter(c))).message).toMatch(/is full: 2 parties have already entered/);
    await Promise.all(rounds.map((round) => round.leave()));
    await world.settle();
    expect(await world.keys()).toEqual([]);
  });

  test('trap 26: starts no round until every party has left the previous one', async () => {
    const { world, a, b } = threeProcesses();
    const rounds = await Promise.all([enter(a), enter(b)]);
    await rounds[0].close();
    const again = enter(a);
    expect(await has(world, again)).toBe(false);
    await rounds[1].leave();
    expect(await has(world, again)).toBe(false);
    await enter(b);
    expect(await has(world, again)).toBe(true);
  });

  test('leaves no keys when its parties close without leave(), or crash', async () => {
    const { world, a, b } = threeProcesses();
    for (const round of await Promise.all([enter(a), enter(b)])) await round.close();
    expect(await world.keys()).toEqual([]);
    await Promise.all([enter(a), enter(b)]);
    for (const process of [a, b]) process.kill();
    await world.pass(2 * ttlMs);
    expect(await world.keys()).toEqual([]);
  });

  test('trap 26: neither counts crashed parties nor waits for them', async () => {
    const { world, a, b, c } = threeProcesses();
    void enter(a).catch(() => undefined);
    await world.settle();
    a.kill();
    await world.pass(2 * ttlMs);
    const second = enter(b);
    expect(await has(world, second)).toBe(false);
    const rounds: Round[] = await Promise.all([second, enter(c)]);
    b.kill();
    const left = rounds[1]!.leave();
    await world.pass(2 * ttlMs);
    expect(await has(world, left)).toBe(true);
  });
});

test('a double barrier refuses a party with a different count, without affecting the others', async () => {
  const { world, a, b, c } = threeProcesses();
  const first = barriersOf(a).doubleBarrier('x', 2).enter();
  await world.settle();
  const error = await failure(barriersOf(b).doubleBarrier('x', 3).enter());
  expect([error.code, error.message]).toEqual([
    'ERR_CONFLICT',
    "barrier 'x' is for 2 parties, as set by the first to enter, not for 3",
  ]);
  expect(await has(world, first)).toBe(false);
  const rounds = await Promise.all([first, barriersOf(c).doubleBarrier('x', 2).enter()]);
  await Promise.all(rounds.map((round) => round.leave()));
  expect(await world.keys()).toEqual([]);
});

test('a double barrier refuses a different count during a round, without affecting the next round', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const parties = (count: number) => createBarriers(kv, { clock }).doubleBarrier('step', count);
  const inside = await Promise.all([parties(2).enter(), parties(2).enter()]);
  expect((await failure(parties(3).enter())).code).toBe('ERR_CONFLICT');
  await Promise.all(inside.map((round) => round.leave()));
  const rounds = await Promise.all([parties(2).enter(), parties(2).enter()]);
  await Promise.all(rounds.map((round) => round.leave()));
  expect(await world.keys()).toEqual([]);
});
