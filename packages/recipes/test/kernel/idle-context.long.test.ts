// It needs a process of its own, because other test files leave sections open.
import { AsyncLocalStorage } from 'node:async_hooks';
import { createLocks, createSingletons } from '@coterie/recipes';
import { expect, onTestFinished, test, vi } from 'vitest';
import { failure, threeProcesses } from '../world.js';

test('the async contexts of locks and singletons are disabled once nothing runs in them', async () => {
  const { a } = threeProcesses();
  const [run, disable] = [
    vi.spyOn(AsyncLocalStorage.prototype, 'run'),
    vi.spyOn(AsyncLocalStorage.prototype, 'disable'),
  ];
  onTestFinished(() => void vi.restoreAllMocks());
  const mutex = createLocks(a.kv, { clock: a.clock }).mutex('m');
  await using service = createSingletons(a.kv, { clock: a.clock }).singleton('s', { ping: () => 'pong' });
  await mutex.run(() => undefined);
  await mutex.run(async () => {
    await service.call('ping');
    await expect.poll(() => disable.mock.contexts).toContain(run.mock.contexts.at(-1));
    expect((await failure(mutex.acquire())).code).toBe('ERR_DEADLOCK');
  });
  disable.mockClear();
  await expect.poll(() => disable.mock.contexts).toContain(run.mock.contexts[0]);
});
