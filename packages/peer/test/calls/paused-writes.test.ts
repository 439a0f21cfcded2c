import { CoterieError } from '@coterie/errors';
import { expect, onTestFinished, test, vi } from 'vitest';
import { Running } from '../../src/lifecycle/running.js';
import { SmallCluster } from '../integrity/small-cluster.js';

test('if a member pauses writes, a write still waiting for its session is rejected with the reason', async () => {
  const cluster = new SmallCluster(['a'], { requestTimeoutMs: 20_000 });
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  // The first run has opened a session to raise the feature level.
  await cluster.engine('a').close();
  await cluster.openAll();
  const write = cluster.put('a', 'refused', 'v');
  const refusal = new CoterieError('ERR_CORRUPT', { message: 'the reason' });
  const paused = vi.spyOn(Running.prototype, 'divergence', 'get').mockReturnValue(refusal);
  onTestFinished(() => paused.mockRestore());
  await expect(write).rejects.toMatchObject({ code: 'ERR_CORRUPT', message: 'the reason', outcome: 'not-applied' });
  paused.mockRestore();
  await cluster.put('a', 'k', 'v');
  expect([await cluster.get('a', 'refused'), await cluster.get('a', 'k')]).toEqual([undefined, 'v']);
});
