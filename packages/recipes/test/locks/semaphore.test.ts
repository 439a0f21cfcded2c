import { createLocks } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, threeProcesses, World } from '../world.js';

test("a semaphore's holder can acquire free permits, and gets ERR_DEADLOCK if it would wait for itself", async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const semaphore = createLocks(kv, { clock }).semaphore('gpu', { limit: 3 });
  const error = await semaphore.run(async () => {
    const more = await semaphore.acquire({ permits: 2 });
    expect(await semaphore.tryAcquire()).toBeUndefined();
    await more.release();
    await semaphore.run(async () => {
      expect((await failure(semaphore.acquire({ permits: 2 }))).code).toBe('ERR_DEADLOCK');
    });
    return failure(semaphore.acquire({ permits: 3 }));
  });
  expect([error.code, error.message]).toEqual([
    'ERR_DEADLOCK',
    "semaphore 'gpu' has 3 permits, of which the caller holds 1 itself while it waits for 3",
  ]);
  await world.settle();
  expect(await world.keys()).toEqual([]);
});

test('the leftover entry of a caller with a conflicting limit does not admit extra holders', async () => {
  const { world, a, b } = threeProcesses();
  const semaphore = createLocks(a.kv, { clock: a.clock }).semaphore('gpu', { limit: 1 });
  const first = await semaphore.acquire();
  // Its entry is made, and what takes it away again is lost.
  b.fates.push('answered', 'answered', 'lost', 'lost');
  const other = createLocks(b.kv, { clock: b.clock }).semaphore('gpu', { limit: 5 });
  expect((await failure(other.acquire())).code).toBe('ERR_CONFLICT');
  let inside = 0;
  const waiting = [1, 2, 3].map(() => semaphore.acquire().then((lock) => (inside++, lock)));
  await world.settle();
  await first.release();
  await world.settle();
  expect(inside).toBeLessThan(2);
  await world.pass(1_000);
  for (const next of waiting) {
    const lock = await next;
    expect(inside).toBe(1);
    inside--;
    await lock.release();
    await world.settle();
  }
  expect(await world.keys()).toEqual([]);
});
