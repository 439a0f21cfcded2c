import { createCron, createElections, createLocks, createSingletons } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { World } from './world.js';

test('return() ends an observer at once, even while a next() is pending', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const job = await createCron(kv, { clock }).schedule('x', '0 0 1 1 *', () => undefined);
  const observed: AsyncIterableIterator<unknown>[] = [
    createLocks(kv, { clock }).mutex('x').observe(),
    createLocks(kv, { clock }).semaphore('x', { limit: 1 }).observe(),
    createElections(kv, { clock }).election('x').observe(),
    createSingletons(kv, { clock }).singleton('x').observe(),
  ];
  for (const states of observed) expect((await states.next()).done).toBe(false);
  for (const items of [...observed, job.runs()]) {
    const next = items.next();
    await world.settle();
    expect(await items.return!()).toEqual({ done: true, value: undefined });
    expect(await next).toEqual({ done: true, value: undefined });
  }
  await job.close();
});

test('an observer continues after its watch is interrupted', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const process = world.process('b');
  const states = createLocks(process.kv, { clock: process.clock }).mutex('x').observe();
  await states.next();
  process.watchesBreak = 1;
  const next = states.next();
  const { token } = await createLocks(kv, { clock }).mutex('x').acquire();
  await world.pass(200);
  expect((await next).value).toEqual({ holder: { token, member: 'a' }, waiters: 0 });
  await states.return!();
});
