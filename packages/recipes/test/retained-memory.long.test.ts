import { setImmediate as nextIteration } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { createCron, createLocks, createRegistry } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { World } from './world.js';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

async function heapBytes(): Promise<number> {
  // Weak references are cleared, and finalizers run, only between event-loop iterations.
  for (let round = 0; round < 3; round++) {
    await nextIteration();
    gc();
  }
  return process.memoryUsage().heapUsed;
}

/** The bytes of heap that a second run of `work` leaves behind. The first run compiles code and fills caches. */
async function retainedBytes(work: () => Promise<unknown>): Promise<number> {
  await work();
  const before = await heapBytes();
  await work();
  return (await heapBytes()) - before;
}

test('a removed cron job retains less than 5 KB', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const cron = createCron(kv, { clock });
  const jobs = 100;
  let id = 0;
  const bytes = await retainedBytes(async () => {
    for (let i = 0; i < jobs; i++, id++) {
      await cron.schedule(`job ${id}`, `${id % 60} ${id % 23} 1 6 *`, () => undefined);
      await cron.remove(`job ${id}`);
    }
    await world.settle();
    await kv.compact((await kv.put('last', '')).revision);
  });
  expect(bytes / jobs).toBeLessThan(5_000);
}, 60_000);

test('calls that give up while their session cannot open leave nothing behind', async () => {
  const partitioned = new World().process('a');
  const { kv, clock } = partitioned;
  partitioned.cut = true;
  const mutex = createLocks(kv, { clock }).mutex('report');
  const service = createRegistry(kv, { clock }).service('api');
  const rounds = 1_000;
  const bytes = await retainedBytes(async () => {
    for (let i = 0; i < rounds; i++) {
      const request = new AbortController();
      const { signal } = request;
      const ended = Promise.allSettled([mutex.acquire({ signal }), service.ready({ signal })]);
      await nextIteration();
      request.abort();
      await ended;
    }
  });
  partitioned.cut = false;
  expect(bytes / rounds).toBeLessThan(500);
}, 60_000);

test('recipes with a computed ttlMs do not leave a table entry for each value', async () => {
  const { kv, clock } = new World().process('a');
  const values = 20_000;
  let ttlMs = 1000;
  const bytes = await retainedBytes(async () => {
    for (let i = 0; i < values; i++) createLocks(kv, { clock, ttlMs: ttlMs++ });
  });
  expect(bytes / values).toBeLessThan(20);
});

test('a registry reader does not reuse the key of an earlier one after many other TTLs were used', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const readerKeys = async (): Promise<string[]> => {
    const service = createRegistry(kv, { clock }).service('api');
    await world.pass(100);
    const { entries } = await kv.range({ prefix: '~recipes/service-readers/' });
    await service.close();
    return entries.map(({ key }) => key);
  };
  const first = await readerKeys();
  for (let ttlMs = 1000; ttlMs < 2000; ttlMs++) createLocks(kv, { clock, ttlMs });
  expect(new Set([...first, ...(await readerKeys())]).size).toBe(2);
});
