import { getEventListeners } from 'node:events';
import { CoterieError } from '@coterie/errors';
import { placeOf } from '@coterie/kv';
import { PeerEngine } from '@coterie/peer/parts';
import { expect, onTestFinished, test, vi } from 'vitest';
import * as coterie from '../../src/index.js';
import { createTestCluster } from '../../src/testing/index.js';

async function twoPeers() {
  const cluster = await createTestCluster({ size: 2 });
  onTestFinished(cluster.close);
  const [kv, other] = [cluster.peers[0], cluster.peers[1]!];
  const barrier = coterie.createBarriers(kv).barrier('start');
  await barrier.hold();
  const remove = async (): Promise<void> => {
    await other.members.remove(kv.name);
    await cluster.advance(5_000);
  };
  return { cluster, kv, barrier, remove };
}

const errorOf = (call: Promise<unknown>): Promise<unknown> => call.catch((error: unknown) => error);

test('waits and recipes share one listener, and the last to end removes it', async () => {
  const { cluster, kv, barrier } = await twoPeers();
  const listeners = (): number => getEventListeners(placeOf(kv).lifecycle!.failed!, 'abort').length;
  const registry = coterie.createRegistry(kv);
  const cache = coterie.createCache(kv, { name: 'prices' });
  const service = registry.service('api');
  const registration = await registry.register({ name: 'api', address: '127.0.0.1', port: 1 });
  const states = coterie.createLocks(kv).mutex('door').observe();
  const limiter = coterie.createRateLimiter(kv, { name: 'api', rate: 1, perMs: 1_000 });
  await Promise.all([cache.ready(), service.ready(), states.next(), limiter.wait('key')]);
  const waits = Array.from({ length: 1_000 }, () => barrier.wait());
  await cluster.advance(100);
  expect(listeners()).toBe(1);

  await barrier.release();
  await Promise.all([...waits, cache.close(), service.close(), registration.close(), states.return!()]);
  await cluster.advance(100);
  expect(listeners()).toBe(0);
});

test('a wait gets the cause, also if the application closes the peer at once', async () => {
  const { kv, barrier, remove } = await twoPeers();
  const closed = kv.closed.then(() => kv.close());
  const wait = errorOf(barrier.wait());
  await remove();
  await closed;
  expect(await wait).toBe((await kv.closed).error);
});

test('a wait gets the cause in a close hook, and ERR_CLOSED afterwards', async () => {
  const { kv, barrier, remove } = await twoPeers();
  await remove();
  let inHook: unknown;
  kv.onClose(async () => (inHook = await errorOf(barrier.wait())));
  await kv.close();
  expect([inHook, await errorOf(barrier.wait())]).toMatchObject([{ code: 'ERR_REMOVED' }, { code: 'ERR_CLOSED' }]);
});

// A solo peer with damaged data refuses its reads before it has found that it cannot rebuild.
test('an observer throws if a read gets ERR_CLOSED before the peer has reported its failure', async () => {
  const { kv } = await twoPeers();
  const refusal = new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
  const range = vi.spyOn(PeerEngine.prototype, 'range').mockRejectedValue(refusal);
  onTestFinished(() => range.mockRestore());
  await expect(coterie.createLocks(kv).mutex('door').observe().next()).rejects.toMatchObject({ code: 'ERR_CLOSED' });
});
