import fs from 'node:fs';
import { expect, test } from 'vitest';
import { GrowingCluster } from '../../../peer/test/membership/growing-cluster.js';
import * as current from '../../src/index.js';
import { importRelease } from './import-release.js';
import { lastRelease } from './released-build.mjs';

/** Restores one backup on two members, and returns the first once it refuses writes. */
async function restoreTwice(cluster: GrowingCluster): Promise<current.Peer> {
  const [peers, backup] = [await cluster.list(['a', 'b']), cluster.dir('backup')];
  await using solo = await current.openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'twice', solo: true } });
  await solo.backup(fs.createWriteStream(backup));
  for (const name of ['a', 'b']) {
    const options = { id: 'twice', peers };
    await current.restoreBackup(fs.createReadStream(backup), { name, dataDir: cluster.dir(name), cluster: options });
    await cluster.open(name, { cluster: options });
  }
  const peer = cluster.peers.get('a')!;
  await expect.poll(() => peer.status().doubt, { timeout: 30_000 }).toBeDefined();
  return peer;
}

test('members that were each restored are not reported as diverged', async () => {
  await using cluster = new GrowingCluster();
  const { metrics } = await (await restoreTwice(cluster)).metrics();
  expect(metrics).toMatchObject({
    coterie_diverged: { samples: [{ value: 0 }] },
    coterie_other_cluster_peers: { samples: [{ value: 1 }] },
  });
}, 60_000);

test('a client of the last release gets the remedy from one of them, and writes once the other has stopped', async () => {
  await using cluster = new GrowingCluster();
  const peer = await restoreTwice(cluster);
  const released = await importRelease(lastRelease, cluster.dir('release'));
  await using client = await released.connect({ urls: [await cluster.url('a')], cluster: { id: 'twice' } });
  await expect(client.put('refused', 'v')).rejects.toMatchObject({
    code: 'ERR_CORRUPT',
    outcome: 'not-applied',
    message: expect.stringContaining('Keep one of them') as unknown,
  });
  await cluster.peers.get('b')!.close();
  await expect.poll(() => client.put('k', 'v').then(({ ok }) => ok), { timeout: 30_000 }).toBe(true);
  expect(await peer.get('refused')).toBeUndefined();
}, 90_000);
