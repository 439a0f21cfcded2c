// A session's slow start must not show on a healthy cluster.
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';
import type { Kv } from '../../src/index.js';
import { openStore } from '../../src/mvcc.js';
import { createTestCluster } from '../../src/testing/index.js';

const fresh = temporaryPaths();

const burst = (kv: Kv) => Promise.all(Array.from({ length: 10 }, (_, n) => kv.put(`k${n}`, 'v'.repeat(100_000))));

test('a burst takes no virtual time, and lease calls keep their order behind it', async () => {
  await using cluster = await createTestCluster();
  const [peer] = cluster.peers;
  await peer.put('k', 'v');
  const startMs = cluster.now();
  await Promise.all([burst(peer), peer.lease({ id: 77, ttlMs: 5_000 }), peer.attachLease(77, { keepAlive: true })]);
  expect(cluster.now()).toBe(startMs);
});

test('a closing peer completes its burst although another member has just gone silent', async () => {
  await using cluster = await createTestCluster();
  const [writer, silent] = cluster.peers.filter((peer) => peer.status().role !== 'leader');
  cluster.isolate(silent!.status().name);
  const [results] = await Promise.all([burst(writer!), writer!.close()]);
  expect(results).toHaveLength(10);
});

test.each([{ waitingWrites: 2 }, { waitingBytes: 1_000 }])('a burst succeeds with the limits %o', async (limits) => {
  await using store = await openStore({ dir: fresh(), limits });
  expect(await burst(store)).toHaveLength(10);
});
