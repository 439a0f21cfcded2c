import { newestFeatureLevel } from '@coterie/kv/commands';
import { createLocks, type connect } from 'coterie';
import fs from 'node:fs';
import path from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { childFile, endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';
import { importRelease } from '../released/import-release.js';
import { lastRelease } from '../released/released-build.mjs';
import { ChangingCluster } from './changing-cluster.js';
import { SteadyWriter } from './steady-writer.js';

afterEach(async () => expect(await endProcesses()).toEqual([]));

/** Installs the last release. @returns the command for its peers, and its `connect` */
async function released({ folder }: ChangingCluster): Promise<{ command: string[]; connect: typeof connect }> {
  const root = path.join(folder, 'released');
  const build = await importRelease(lastRelease, root);
  const program = path.join(root, path.basename(childFile));
  fs.copyFileSync(childFile, program);
  return { command: [program, 'coterie'], connect: build.connect };
}

async function newestLevel(cluster: ChangingCluster, name: string): Promise<void> {
  await until(
    'the feature level',
    async () => (await cluster.status(name)).featureLevel === newestFeatureLevel || undefined,
  );
}

test(
  'a cluster of the last release is upgraded and grown, under an old and a new client',
  { timeout: 240_000 },
  async () => {
    const founders = ['a', 'b', 'c'];
    await using cluster = await ChangingCluster.of([...founders, 'd', 'e']);
    const old = await released(cluster);
    await cluster.start(founders, { peers: founders }, old.command);
    expect(await cluster.at('a').call('build')).toContain(path.basename(cluster.folder));
    await using client = await cluster.connect('a');
    await using oldClient = await cluster.connect('b', old);
    await oldClient.put('from', 'the release');
    const lock = await createLocks(client).mutex('throughout').acquire();
    using writer = new SteadyWriter(client, 100);

    for (const name of founders) {
      await cluster.stop(name);
      await cluster.start([name], { peers: founders });
      await writer.progress(30);
    }
    await newestLevel(cluster, 'a');

    await client.members.add('d', cluster.url('d'));
    await cluster.start(['d', 'e'], { join: ['c'] });
    await cluster.expectVoters([...founders, 'd', 'e']);
    await client.transferLeadership({ to: 'e' });
    await cluster.remove(client, 'a');
    await cluster.stop('b');
    await cluster.start(['b'], { peers: founders });
    await cluster.expectVoters(['b', 'c', 'd', 'e']);

    await writer.progress(30);
    await writer.verify();
    expect(lock.held).toBe(true);
    expect(await cluster.at('d').call('get', 'from')).toMatchObject({ value: 'the release' });
    await oldClient.put('from', 'the old client');
    expect((await client.get('from'))?.value).toBe('the old client');
  },
);

test('a single member of the last release is upgraded and grown', { timeout: 120_000 }, async () => {
  await using cluster = await ChangingCluster.of(['a', 'b', 'c']);
  await cluster.start(['a'], { peers: ['a'] }, (await released(cluster)).command);
  await cluster.at('a').call('putMany', 'k', 500, 16);
  await cluster.stop('a');
  await cluster.start(['a'], { join: ['a'] });
  await cluster.start(['b', 'c'], { join: ['a'] });
  await cluster.expectVoters(['a', 'b', 'c']);
  await cluster.kill('a');
  expect(await cluster.at('b').call('entries', 'k')).toHaveLength(500);
});
