import { newestFeatureLevel } from '@coterie/kv/commands';
import { completeNodeOptions } from '@coterie/raft';
import { expect, test, vi } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { SmallCluster } from '../integrity/small-cluster.js';

const put = { kind: 'put', key: 'k', value: new Uint8Array(1), prev: false } as const;

/** The sessions in a peer's state: all of them have expired at the end of time. */
function sessionsOf({ replica }: PeerEngine): number {
  return replica!.machine.expiredSessions(Infinity).length;
}

test.each([true, false])(
  'a peer that is closed right after it is ready raises the feature level, and leaves no session (it writes: %s)',
  async (writes) => {
    // A closing peer waits at most an election timeout for the end of its session. A solo peer leads at once.
    const options = completeNodeOptions({ electionTimeoutMs: 30_000, heartbeatMs: 25 });
    const cluster = new SmallCluster(['a'], { options, closeTimeoutMs: 240_000 });
    for (let run = 0; run < 3; run++) {
      const peer = await cluster.open('a');
      await peer.ready(null, {});
      if (writes) await peer.write(put, {});
      await peer.close();
      expect([peer.status.featureLevel, sessionsOf(peer)]).toEqual([newestFeatureLevel, 0]);
    }
  },
);

test('the feature level rises even if the last member to be upgraded runs only for one write', async () => {
  const cluster = new SmallCluster(['a', 'b', 'c']);
  const [a, b, c] = await Promise.all([cluster.open('a'), cluster.open('b'), cluster.open('c', { featureLevel: 9 })]);
  await c.ready(null, {});
  await c.close();
  await a.write(put, {});
  expect(a.status.featureLevel).toBe(9);
  const upgraded = await cluster.open('c');
  await upgraded.write(put, {});
  await upgraded.close();
  await vi.waitFor(() => expect(a.status.featureLevel).toBe(newestFeatureLevel), { timeout: 5_000 });
  await Promise.all([a.close(), b.close()]);
});
