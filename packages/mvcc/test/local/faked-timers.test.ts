import { afterEach, expect, it, vi } from 'vitest';
import { openStore } from '../../src/local/open-store.js';
import { temporaryDirectory } from '@coterie/test-support/temporary-paths';

const dir = temporaryDirectory();

afterEach(() => void vi.useRealTimers());

it('a test that fakes all timers and clocks for a moment does not stop a store', async () => {
  await using store = await openStore({ dir });
  await store.put('visits', '1');
  vi.useFakeTimers({
    toFake: ['setTimeout', 'setInterval', 'setImmediate', 'clearTimeout', 'clearInterval', 'Date', 'performance'],
  });
  await store.put('visits', '2');
  expect((await store.get('visits'))?.value).toBe('2');
  // Something with a deadline, with a pause and with a lease.
  await expect(store.get('visits', { minRevision: 1e6, timeoutMs: 50 })).rejects.toThrow('was not applied here');
  await using lease = await store.lease({ ttlMs: 500 });
  await store.put('leased', 'x', { lease });
  for await (const { entry } of watched(store.watch('leased'))) expect(entry.key).toBe('leased');
  vi.useRealTimers();
  await store.put('visits', '3');
  expect((await store.get('visits'))?.value).toBe('3');
  expect(lease.held).toBe(true);

  /** The first event, which a deletion brings. */
  async function* watched(watch: ReturnType<typeof store.watch>) {
    await watch.ready;
    await store.delete('leased');
    for await (const batch of watch) {
      yield* batch.events;
      return;
    }
  }
});
