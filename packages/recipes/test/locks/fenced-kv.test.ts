import type { Kv } from '@coterie/kv';
import { createLocks } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, World } from '../world.js';

test('lease() through a released lock fails with ERR_LOCK_LOST', async () => {
  const { kv, clock } = new World().process('a');
  const lock = await createLocks(kv, { clock }).mutex('x').acquire();
  await (await lock.kv.lease({ ttlMs: 1_000 })).revoke();
  await lock.release();
  expect((await failure(lock.kv.lease({ ttlMs: 1_000 }))).code).toBe('ERR_LOCK_LOST');
});

test('an add through a lock keeps its ttlMs and restartTtl', async () => {
  const { kv, clock } = new World().process('a');
  await using lock = await createLocks(kv, { clock }).mutex('x').acquire();
  expect(await lock.kv.add('n', 1, { ttlMs: 1_000 })).toMatchObject({ ok: true, value: 1, remainingMs: 1_000 });
  expect(await lock.kv.add('n', 0, { ttlMs: 2_000, restartTtl: true })).toMatchObject({ remainingMs: 2_000 });
});

test("a timeout error states the call's timeout in whole milliseconds", async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const mutex = createLocks(kv, { clock }).mutex('x');
  const lock = await mutex.acquire();
  clock.ms += 0.3;
  const waits = failure(mutex.acquire({ timeoutMs: 99.5 }));
  await world.settle();
  await world.pass(200);
  expect((await waits).message).toBe('the wait timed out after 100 ms');
  await lock.release();
});

test("update through a lock validates its arguments like the store's, and retries after a conflict", async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const lock = await createLocks(kv, { clock }).mutex('x').acquire();
  const update = async (...args: unknown[]) => {
    const of = async (view: Kv) => {
      const error = await failure((view.update as (...all: unknown[]) => Promise<unknown>)(...args));
      return [error.code, (error as { argument?: string }).argument, error.outcome];
    };
    expect(await of(lock.kv)).toEqual(await of(kv));
    return (await of(lock.kv))[1];
  };
  expect(await update('k')).toBe('fn');
  expect(await update('k', async () => Promise.resolve('x'))).toBe('fn');
  for (const maxAttempts of [0, 1.5, '1', null])
    expect(await update('k', () => 'x', { maxAttempts })).toBe('maxAttempts');
  expect(await update('k', () => 'x', { ttlMs: -1 })).toBe('ttlMs');
  expect(await update('k', () => undefined, { ttlMs: -1 })).toBe('ttlMs');
  expect(await update(5, () => 'x')).toBe('key');

  const other = world.process('b');
  let races = 0;
  const done = lock.kv.update('k', (value = '') => {
    if (races++ < 2) void other.kv.put('k', `${races}`);
    return `${value}!`;
  });
  await world.pass(500);
  expect(await done).toMatchObject({ value: '2!', changed: true });
});
