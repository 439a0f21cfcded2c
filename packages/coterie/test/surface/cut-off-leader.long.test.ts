import { expect, test } from 'vitest';
import { createLocks, type Kv } from '../../src/index.js';
import { CutNetwork } from './cut-network.js';

test('a partitioned leader loses its locks before another peer acquires them', async () => {
  await using network = await CutNetwork.open(['a', 'b', 'c']);
  const leader = network.peers.find((peer) => peer.status().role === 'leader')!;
  const other = network.peers.find((peer) => peer !== leader)!;
  const mutexOf = (kv: Kv) => createLocks(kv, { ttlMs: 2_000 }).mutex('x');

  const lock = await mutexOf(leader).acquire();
  const next = mutexOf(other).acquire();
  network.cutOff(leader);
  // It renews its session as before: what it says to itself is no answer.
  const taken = await next;
  expect([lock.held, lock.signal.aborted]).toEqual([false, true]);
  expect(taken.token).toBeGreaterThan(lock.token);
  await taken.kv.put('state', 'next');

  network.heal();
  await expect(lock.kv.put('state', 'cut off')).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
});
