import { afterEach, expect, test } from 'vitest';
import { PeerCluster } from './processes/peer-cluster.js';
import { endProcesses, type PeerProcess } from './processes/peer-process.js';

afterEach(async () => expect(await endProcesses()).toEqual([]));

const names = ['a', 'b', 'c'];
const local = { consistency: 'serializable', timeoutMs: 20_000 } as const;
const read = (process: PeerProcess, key: string) => process.call<{ value: string } | null>('get', key, local);

test('after a clean shutdown, a member that restarts alone serves the data that it had served', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  for (let i = 0; i < 50; i++) await cluster.at('a').call('put', `k${i}`, 'v');
  expect(await read(cluster.at('a'), 'k49')).toMatchObject({ value: 'v' });
  await Promise.all(names.map((name) => cluster.close(name)));
  expect(await read(await cluster.start('a'), 'k49')).toMatchObject({ value: 'v' });
});

test("after all members are killed and restarted, the writer's member serves its last write", async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  await cluster.at('a').call('putMany', 'k', 2_000, 100);
  await Promise.all(names.map((name) => cluster.kill(name)));
  const started = names.map(async (name) => read(await cluster.start(name), 'k1999'));
  // Only the writer's peer is sure to have served the value. A quorum stores it, but the others may lag.
  expect(await started[0]).toMatchObject({ value: 'value 1999' });
  await Promise.all(started);
});
