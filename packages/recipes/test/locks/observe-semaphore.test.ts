import { createLocks } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, threeProcesses } from '../world.js';

test("observe reports a semaphore's usage, even while more permits are held than a lowered limit allows", async () => {
  const { a, b } = threeProcesses();
  const semaphore = createLocks(a.kv, { clock: a.clock }).semaphore('gpu', { limit: 4 });
  const stop = new AbortController();
  const seen = createLocks(b.kv, { clock: b.clock }).semaphore('gpu', { limit: 4 }).observe({ signal: stop.signal });
  const next = async () => (await seen.next()).value as unknown;
  expect(await next()).toEqual({ limit: 4, held: 0, waiting: 0 });
  const three = await semaphore.acquire({ permits: 3 });
  expect(await next()).toEqual({ limit: 4, held: 3, waiting: 0 });
  const giveUp = new AbortController();
  const waits = failure(semaphore.acquire({ permits: 2, signal: giveUp.signal }));
  expect(await next()).toEqual({ limit: 4, held: 3, waiting: 1 });
  await semaphore.setLimit(2);
  expect(await next()).toEqual({ limit: 2, held: 3, waiting: 1 });
  giveUp.abort();
  await waits;
  expect(await next()).toEqual({ limit: 2, held: 3, waiting: 0 });
  await three.release();
  expect(await next()).toEqual({ limit: 2, held: 0, waiting: 0 });
  stop.abort();
  expect((await seen.next()).done).toBe(true);
});
