import { expect, onTestFinished, test } from 'vitest';
import { ClientHandler } from '../../src/clients/client-handler.js';
import { SmallCluster } from '../integrity/small-cluster.js';

test('a backup fails with ERR_ABORTED when the same client connection starts another backup', async () => {
  const cluster = new SmallCluster(['a']);
  onTestFinished(() => cluster.close());
  await cluster.openAll();
  const handler = new ClientHandler(cluster.engine('a'));
  const first = handler.backup({ consistency: 'linearizable' });
  const second = handler.backup({ consistency: 'linearizable' });
  await expect(first.next()).rejects.toMatchObject({ code: 'ERR_ABORTED' });
  expect(await second.next()).not.toHaveLength(0);
  expect(await second.next()).toBeUndefined();
});
