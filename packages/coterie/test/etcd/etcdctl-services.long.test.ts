// etcdctl's snapshots, locks and elections against `coterie serve`, together with callers of the services.
import path from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { openPeer } from '../../src/index.js';
import { Cluster, post } from './cluster.mjs';
import { Program, run, until } from '@coterie/test-support/programs';

const etcdctl = (url: string, ...args: string[]): string[] => ['etcdctl', `--endpoints=${url}`, ...args];

async function start(size: number): Promise<Cluster> {
  const cluster = await Cluster.start('coterie', size);
  onTestFinished(() => cluster.close());
  return cluster;
}

function background(command: string[]): Program {
  const program = new Program(command);
  onTestFinished(() => program.stop());
  return program;
}

test.skipIf(lacks('etcdctl'))('a snapshot restores, even if saved without a quorum', { timeout: 180_000 }, async () => {
  const cluster = await start(2);
  const leader = await cluster.leader();
  const coterie = leader.command.slice(0, 2);
  await post(`${leader.url}/v3/kv/put`, { key: btoa('greeting'), value: btoa('hello') });
  const [file, dataDir] = [path.join(cluster.folder, 'snapshot.db'), path.join(cluster.folder, 'restored')];
  const saveAndVerify = async (): Promise<void> => {
    expect(await run(etcdctl(leader.url, 'snapshot', 'save', file))).toMatchObject({ code: 0 });
    expect((await run([...coterie, 'verify', file])).stdout).toContain('intact: 1 key');
  };
  await saveAndVerify();
  await cluster.members.find((member) => member !== leader)!.program.stop();
  await saveAndVerify();
  const restore = ['restore', file, '--name', 'a', '--data-dir', dataDir, '--cluster', 'copy'];
  expect(await run([...coterie, ...restore])).toMatchObject({ code: 0 });
  await using peer = await openPeer({ name: 'a', dataDir, cluster: { id: 'copy', solo: true } });
  expect(await peer.get('greeting')).toMatchObject({ value: 'hello' });
});

test.skipIf(lacks('etcdctl', 'signals')).for([
  { command: ['lock', 'q'], enter: 'lock/lock' },
  { command: ['elect', 'q', 'value'], enter: 'election/campaign' },
])('etcdctl and $enter queue in FIFO order across two members', { timeout: 180_000 }, async ({ command, enter }) => {
  const [here, there] = (await start(2)).urls as [string, string];
  const queued = (count: number): Promise<unknown> =>
    until(`${count} keys`, async () => {
      const range = await post(`${here}/v3/kv/range`, { key: btoa('q/'), range_end: btoa('q0') });
      return (range as { count?: string }).count === String(count);
    });
  const first = background(etcdctl(here, ...command));
  await first.printed('q/');
  await post(`${there}/v3/lease/grant`, { ID: 26, TTL: 600 });
  let answer: string | undefined;
  const body = JSON.stringify({ name: btoa('q'), lease: 26 });
  const second = fetch(`${there}/v3/${enter}`, { method: 'POST', body }).then(async (r) => (answer = await r.text()));
  await queued(2);
  const third = background(etcdctl(here, ...command));
  await queued(3);
  expect(answer).toBeUndefined();
  await first.stop('SIGINT');
  expect(await second).toContain(btoa('q/1a'));
  await queued(2);
  expect(third.stdout).toBe('');
  await post(`${here}/v3/lease/revoke`, { ID: 26 });
  await third.printed('q/');
});
