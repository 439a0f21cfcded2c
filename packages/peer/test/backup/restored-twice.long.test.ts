import { completeNodeOptions } from '@coterie/raft';
import { systemRandom, systemWall } from '@coterie/system';
import { Readable } from 'node:stream';
import { expect, onTestFinished, test } from 'vitest';
import type { PeerParts } from '../../src/lifecycle/peer-parts.js';
import { stateGauges } from '../../src/metrics/gauges.js';
import { restoreBackupAt } from '../../src/offline/restore-backup.js';
import { codeOf, Machine, SmallCluster, until } from '../integrity/small-cluster.js';

function clusterOf(names: readonly string[]): SmallCluster {
  const cluster = new SmallCluster(names);
  onTestFinished(() => cluster.close());
  return cluster;
}

async function backupOf(cluster: SmallCluster, name: string): Promise<readonly Uint8Array[]> {
  await cluster.put(name, 'k', 'saved');
  const stream = cluster.engine(name).replica!.backup({ consistency: 'linearizable' });
  const chunks: Uint8Array[] = [];
  for (let next = await stream.next(); next !== undefined; next = await stream.next())
    chunks.push(...next.map(({ bytes }) => bytes));
  return chunks;
}

async function firstBackup(): Promise<readonly Uint8Array[]> {
  const cluster = clusterOf(['a']);
  await cluster.openAll();
  return backupOf(cluster, 'a');
}

async function restoreOn(
  cluster: SmallCluster,
  name: string,
  backup: readonly Uint8Array[],
  more: Partial<PeerParts> = {},
): Promise<void> {
  const options = { name, cluster: { id: 'x' } };
  const ports = { random: systemRandom, wall: systemWall };
  const machine = new Machine();
  await restoreBackupAt(Readable.from(backup), machine.ports(), ports, options);
  await cluster.open(name, { storage: machine.storage(), ...more });
}

const outsiders = (cluster: SmallCluster, name: string): unknown =>
  stateGauges(cluster.engine(name).status).coterie_other_cluster_peers?.[0]?.value;
const refuses = (cluster: SmallCluster, name: string): boolean => cluster.engine(name).status.doubt !== undefined;
const voters = (cluster: SmallCluster, name: string): number =>
  cluster.engine(name).status.members.filter(({ voter }) => voter).length;

test('members that were each restored from one backup refuse writes until all but one are wiped', async () => {
  const [backup, names] = [await firstBackup(), ['a', 'b', 'c']];
  const cluster = clusterOf(names);
  for (const name of names) await restoreOn(cluster, name, backup);
  await until('all have noticed', () =>
    names.every((name) => refuses(cluster, name) && outsiders(cluster, name) === 2),
  );
  await until('b knows both', () => cluster.engine('b').status.doubt?.message.includes("'a', 'b', 'c'") === true);
  const write = cluster.put('b', 'owner', 'b');
  await expect(write).rejects.toMatchObject({ code: 'ERR_CORRUPT', outcome: 'not-applied' });
  await expect(write).rejects.toThrow(/'a', 'b', 'c' were each restored.*Stop all the others, empty/);
  expect(await cluster.get('b', 'k')).toBe('saved');

  for (const name of ['b', 'c']) await cluster.engine(name).close();
  for (const name of ['b', 'c']) await cluster.open(name, { storage: new Machine().storage() });
  await until('one cluster', () => voters(cluster, 'a') === 3 && !refuses(cluster, 'a'));
  expect(await codeOf(cluster.put('a', 'owner', 'a'))).toBeUndefined();
}, 60_000);

test('a restored member refuses even its first write if a peer was restored from the same backup', async () => {
  const backup = await firstBackup();
  const cluster = clusterOf(['a', 'b']);
  await restoreOn(cluster, 'a', backup);
  await cluster.put('a', 'owner', 'a');
  await restoreOn(cluster, 'b', backup, {
    options: completeNodeOptions({ electionTimeoutMs: 5000, heartbeatMs: 500 }),
  });
  await expect(cluster.put('b', 'owner', 'b')).rejects.toMatchObject({ code: 'ERR_CORRUPT', outcome: 'not-applied' });
}, 60_000);

test("a restored member accepts writes, and keeps reporting that its backup's source still runs", async () => {
  const cluster = clusterOf(['a', 'b']);
  await restoreOn(cluster, 'a', await firstBackup());
  await restoreOn(cluster, 'b', await backupOf(cluster, 'a'));
  await until('the old cluster gives way', () => refuses(cluster, 'a') && outsiders(cluster, 'b') === 1);
  // Longer than a single report lasts.
  await new Promise((resolve) => setTimeout(resolve, 4000));
  await until('it is still reported', () => outsiders(cluster, 'b') === 1);
  expect(await codeOf(cluster.put('b', 'owner', 'b'))).toBeUndefined();
}, 60_000);

test('a member restored from a backup refuses writes if the others already formed a cluster from it', async () => {
  const [backup, cluster] = [await firstBackup(), clusterOf(['a', 'b', 'c'])];
  await restoreOn(cluster, 'a', backup);
  await cluster.open('b');
  await until('b votes', () => voters(cluster, 'a') === 2);
  await restoreOn(cluster, 'c', backup);
  await until('c gives way', () => refuses(cluster, 'c'), 10_000);
  await expect(cluster.put('c', 'owner', 'c')).rejects.toThrow(/has other voters.*empty the data directory of 'c'/);
  expect(await codeOf(cluster.put('a', 'owner', 'a'))).toBeUndefined();

  await cluster.engine('c').close();
  await cluster.open('c');
  await until('c has joined', () => voters(cluster, 'c') === 3 && !refuses(cluster, 'c'));
}, 60_000);

test("a member restored again from a backup accepts writes while the first restore's members still run", async () => {
  const [backup, cluster] = [await firstBackup(), clusterOf(['a', 'b', 'c'])];
  await restoreOn(cluster, 'a', backup);
  for (const name of ['b', 'c']) await cluster.open(name);
  await until('all vote', () => ['a', 'b', 'c'].every((name) => voters(cluster, name) === 3));
  await cluster.engine('a').close();
  await restoreOn(cluster, 'a', backup);
  await until('the old members have a leader', () => ['b', 'c'].includes(cluster.engine('b').status.leader ?? ''));
  await until('they are reported', () => outsiders(cluster, 'a') === 2);
  // Several polls.
  await new Promise((resolve) => setTimeout(resolve, 1000));
  expect(await codeOf(cluster.put('a', 'owner', 'a'))).toBeUndefined();
}, 60_000);
