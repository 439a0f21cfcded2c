import { createLocks, type Client } from 'coterie';
import path from 'node:path';
import { afterEach, expect, test } from 'vitest';
import { endProcesses } from '../../../peer/test/e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';
import { run } from '../../../cli/test/command.js';
import { ChangingCluster, cluster as identity } from './changing-cluster.js';
import { SteadyWriter } from './steady-writer.js';

afterEach(async () => expect(await endProcesses()).toEqual([]));

const timeout = 180_000;

/** Grows a cluster from `a` to `a`, `b` and `c`. @returns a client that was given only the address of `a` */
async function grown(cluster: ChangingCluster): Promise<Client> {
  await cluster.startToGrow('a', ['b', 'c']);
  const client = await cluster.connect('a');
  await client.put('k', 'original');
  await cluster.start(['b', 'c'], { join: ['a'] });
  await cluster.expectVoters(['a', 'b', 'c']);
  return client;
}

/** Continues until the members are `b`, `c` and `d`, none of which is a founder. */
async function withoutFounder(cluster: ChangingCluster): Promise<Client> {
  const client = await grown(cluster);
  await cluster.start(['d'], { join: ['b'] });
  await cluster.remove(client, 'a');
  await cluster.expectVoters(['b', 'c', 'd']);
  await client.put('changed', 'yes');
  return client;
}

async function coterie(env: Readonly<Record<string, string>>, ...args: string[]): Promise<string> {
  const { code, out, err } = await run(env, args);
  expect(code, err).toBe(0);
  return out;
}

test('a backup of a cluster without its founder is restored, grown and followed by a client', { timeout }, async () => {
  await using cluster = await ChangingCluster.of(['a', 'b', 'c', 'd']);
  await using client = await withoutFounder(cluster);
  const lock = await createLocks(client).mutex('m').acquire();
  const file = path.join(cluster.folder, 'backup');
  await coterie(cluster.environment('c'), 'backup', file);
  await client.put('k', 'after the backup');

  await cluster.kill('b', 'c', 'd');
  for (const name of ['a', 'b', 'c']) cluster.wipe(name);
  await coterie({}, 'restore', file, '--data-dir', cluster.dataDir('b'), '--name', 'b', '--cluster', identity.id);
  await cluster.start(['b'], { peers: ['b'], join: ['a', 'c'] });
  // The name that the old cluster had removed is free in the new one. A leftover of the old one stays outside.
  await cluster.open('d', { join: ['b'] });
  await cluster.start(['a', 'c'], { join: ['b'] });
  await cluster.expectVoters(['a', 'b', 'c']);

  await until('the restored value', async () => (await client.get('k'))?.value === 'original' || undefined);
  expect(lock.held).toBe(false);
  await client.put('k', 'restored');
  expect(await cluster.at('a').call('get', 'k')).toMatchObject({ value: 'restored' });
  expect((await cluster.status('d')).leader).toBeUndefined();
});

test('a member that joined is force-recovered, grown and followed by a client', { timeout }, async () => {
  await using cluster = await ChangingCluster.of(['a', 'b', 'c', 'd', 'e']);
  await using client = await withoutFounder(cluster);
  await cluster.at('d').call('get', 'changed');
  await cluster.kill('b', 'c', 'd');

  const report = await coterie({}, 'inspect', '--data-dir', cluster.dataDir('d'));
  expect(report.match(/(?<=^voter +)\w/gm)?.sort()).toEqual(['b', 'c', 'd']);
  await coterie({}, 'recover', '--data-dir', cluster.dataDir('d'), '--yes');
  // With its usual options, although the member that it joined through is gone.
  await cluster.start(['d'], { join: ['b'] });
  await until('the recovered value', async () => (await client.get('changed'))?.value);

  cluster.wipe('b');
  await cluster.start(['b', 'e'], { join: ['d'] });
  await cluster.expectVoters(['b', 'd', 'e']);
  await client.put('k', 'recovered');
  await cluster.kill('d');
  expect((await client.get('k', { timeoutMs: 30_000 }))?.value).toBe('recovered');
});

test(
  'the second cluster of a wiped founder stops, and the old members and clients ignore it',
  { timeout },
  async () => {
    await using cluster = await ChangingCluster.of(['a', 'b', 'c']);
    await using client = await grown(cluster);
    const lock = await createLocks(client).mutex('m').acquire();
    using writer = new SteadyWriter(client, 100);
    await writer.progress(20);

    await cluster.kill('a');
    cluster.wipe('a');
    await cluster.open('a', { peers: ['a'] });
    expect(await cluster.at('a').call('ending')).toEqual({ reason: 'failed', code: 'ERR_DATA_DIR_MISMATCH' });
    await writer.progress(50);
    expect((await client.get('k'))?.value).toBe('original');

    // The remedy: with `join`, an empty directory never bootstraps.
    await cluster.stop('a');
    cluster.wipe('a');
    await cluster.start(['a'], { peers: ['a'], join: ['b'] });
    await cluster.expectVoters(['a', 'b', 'c']);
    expect(await cluster.at('a').call('get', 'k')).toMatchObject({ value: 'original' });
    await writer.verify();
    expect(lock.held).toBe(true);
  },
);
