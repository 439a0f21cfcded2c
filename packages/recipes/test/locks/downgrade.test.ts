import { createLocks } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, World } from '../world.js';

test('a write lock that is released during its downgrade leaves no read lock', async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const lock = createLocks(kv, { clock }).rw('x');
  const writer = await lock.write();
  const changed = failure(writer.downgrade());
  await writer.close();
  expect((await changed).code).toBe('ERR_LOCK_LOST');
  await world.settle();
  expect(await world.keys()).toEqual([]);
});

test("a downgrade ends the write lock's handle, and returns a read lock with the same token", async () => {
  const world = new World();
  const { kv, clock } = world.process('a');
  const writer = await createLocks(kv, { clock }).rw('x').write();
  const { signal } = writer;
  const reader = await writer.downgrade();
  expect([writer.held, signal.aborted, (signal.reason as { code: string }).code]).toEqual([
    false,
    true,
    'ERR_LOCK_LOST',
  ]);
  expect([reader.held, reader.signal.aborted, reader.token]).toEqual([true, false, writer.token]);
  await writer.release();
  await world.settle();
  expect(reader.held).toBe(true);
  await reader.release();
  expect(await world.keys()).toEqual([]);
});
