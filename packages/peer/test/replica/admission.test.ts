import { expect, onTestFinished, test, vi } from 'vitest';
import { SmallCluster } from '../integrity/small-cluster.js';

// A renewal cannot pass the writes in flight of its session, but it passes those that wait in the queue.
test.each([
  ['one small write at a time', 100, 1],
  ['no large write', 2_000, 0],
])('a member whose store is overloaded queues writes, and admits %s', async (_, valueBytes, admitted) => {
  const cluster = new SmallCluster(['a'], { requestTimeoutMs: 60_000 });
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  await cluster.put('a', 'opens the session', 'v');
  const { machine, proposer } = cluster.engine('a').replica!;
  const overloaded = vi.spyOn(machine, 'overloaded', 'get').mockReturnValue(true);
  const puts = ['x', 'y', 'z'].map((key) => cluster.put('a', key, 'v'.repeat(valueBytes)));
  const inFlight = proposer.open;
  overloaded.mockRestore();
  await Promise.all(puts);
  expect(inFlight).toBe(admitted);
});
