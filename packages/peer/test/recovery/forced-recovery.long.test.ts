import { afterEach, expect, test } from 'vitest';
import { inspectDataDir, recoverCluster, type MemberInfo } from '../../src/index.js';
import { identityOf } from '../e2e/processes/identity-of.js';
import { PeerCluster } from '../e2e/processes/peer-cluster.js';
import { endProcesses } from '../e2e/processes/peer-process.js';
import { until } from '@coterie/test-support/until';

const names = ['a', 'b', 'c'] as const;
const written = 300;

afterEach(async () => expect(await endProcesses()).toEqual([]));

test('a forced recovery makes the survivor of a lost quorum a new cluster, which wiped peers join', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  await cluster.at('a').call('putMany', 'k', written, 50);
  const { uid } = identityOf(cluster, 'b');
  for (const name of ['a', 'c']) {
    await cluster.kill(name);
    cluster.wipe(name);
  }
  await expect(cluster.at('b').call('put', 'alone', 'x', { timeoutMs: 1500 })).rejects.toThrow();
  await expect(recoverCluster({ dataDir: cluster.dataDir('b') })).rejects.toMatchObject({
    code: 'ERR_DATA_DIR_IN_USE',
  });
  await cluster.kill('b');

  const seen = await inspectDataDir({ dataDir: cluster.dataDir('b') });
  expect(seen).toMatchObject({ clusterId: 'e2e', name: 'b', memberId: 2, uid });
  expect(seen.members.map(({ name, voter }) => [name, voter])).toEqual(names.map((name) => [name, true]));
  const report = await recoverCluster({ dataDir: cluster.dataDir('b') });
  expect(report).toMatchObject({ before: seen, index: seen.lastIndex + 1, formerLog: 'wal' });
  expect(report.uid).not.toBe(uid);

  await cluster.start('b');
  await cluster.ready(['b']);
  expect(await cluster.at('b').call<unknown[]>('entries', 'k')).toHaveLength(written);
  expect(await cluster.at('b').call('put', 'after', 'recovery')).toMatchObject({ ok: true });
  for (const name of ['a', 'c']) await cluster.start(name);
  await cluster.ready();
  await until('three voters', async () => {
    const members = await cluster.at('b').call<MemberInfo[]>('members');
    return members.length === 3 && members.every((member) => member.voter) ? true : undefined;
  });
  expect(new Set(names.map((name) => identityOf(cluster, name).uid))).toEqual(new Set([report.uid]));
  for (const name of names) expect(await cluster.at(name).call<unknown[]>('entries', 'k')).toHaveLength(written);
  // They are voters, so the two form a majority without the survivor.
  await cluster.kill('b');
  expect(await cluster.at('a').call('put', 'two', 'of three')).toMatchObject({ ok: true });
});

test('bumpRevisions puts new revisions above those that the survivor never received', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  await cluster.at('a').call('putMany', 'k', 20, 10);
  await cluster.kill('c');
  const lost = await cluster.at('a').call<{ revision: number }>('put', 'lock', 'taken, and never known to c');
  for (const name of ['a', 'b']) {
    await cluster.kill(name);
    cluster.wipe(name);
  }
  const { revision } = await recoverCluster({ dataDir: cluster.dataDir('c'), bumpRevisions: 5000 });
  expect(revision).toBeGreaterThanOrEqual(5000);
  await cluster.start('c');
  await cluster.ready(['c']);
  const next = await cluster.at('c').call<{ revision: number }>('put', 'lock', 'taken again');
  expect(next.revision).toBe(revision + 1);
  expect(next.revision).toBeGreaterThan(lost.revision);
  for (const name of ['a', 'b']) await cluster.start(name);
  await cluster.ready();
  expect(await cluster.at('a').call<unknown[]>('entries', 'k')).toHaveLength(20);
});

test('a member of the old cluster is told to empty its directory, and does not disturb the recovered one', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  await cluster.at('a').call('putMany', 'k', 20, 10);
  for (const name of names) await cluster.kill(name);
  await recoverCluster({ dataDir: cluster.dataDir('a') });
  await cluster.start('a');
  await cluster.ready(['a']);
  await cluster.at('a').call('put', 'new', 'era');
  await cluster.start('c');
  await expect(cluster.at('c').call('ready', { timeoutMs: 4000 })).rejects.toThrow(
    /another cluster.*move its data directory aside/,
  );
  expect((await cluster.status('a')).role).toBe('leader');
  // With an empty directory, it can join.
  await cluster.kill('c');
  cluster.wipe('c');
  await cluster.start('c');
  await cluster.ready(['c']);
  expect(await cluster.at('c').call('get', 'new')).toMatchObject({ value: 'era' });
});

test('a recovered member can be recovered again', async () => {
  await using cluster = await (await PeerCluster.of(names)).startReady();
  await cluster.at('a').call('putMany', 'k', 20, 10);
  // The survivor must have them too, although the two others were enough to acknowledge them.
  expect(await cluster.at('c').call<unknown[]>('entries', 'k')).toHaveLength(20);
  for (const name of names) await cluster.kill(name);
  const first = await recoverCluster({ dataDir: cluster.dataDir('c') });
  const second = await recoverCluster({ dataDir: cluster.dataDir('c') });
  expect(second.formerLog).toBe('wal-2');
  expect(second.index).toBeGreaterThan(first.index);
  expect(second.revision).toBe(first.revision + 1_000_000_000);
  expect(second.before.members.map(({ name }) => name)).toEqual(['c']);
  await cluster.start('c');
  await cluster.ready(['c']);
  expect(await cluster.at('c').call<unknown[]>('entries', 'k')).toHaveLength(20);
});

test.each([
  ['no options', undefined],
  ['no dataDir', {}],
  ['an empty path', { dataDir: '' }],
  ['a path with a NUL character', { dataDir: 'a\0b' }],
  ['a directory that does not exist', { dataDir: 'not/there' }],
  ['an allowLearner that is not a boolean', { dataDir: 'not/there', allowLearner: 1 }],
])('recoverCluster rejects with ERR_INVALID_ARGUMENT if it is given %s', async (_, options) => {
  await expect(recoverCluster(options as never)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT' });
});
