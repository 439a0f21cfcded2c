import fs from 'node:fs';
import { freePort } from '@coterie/examples/free-ports';
import { openPeer, restoreBackup, type Peer, type PeerOptions } from '@coterie/peer';
import { expect, it, onTestFinished, vi } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { connect } from '../src/index.js';

const fresh = temporaryPaths();
const patiently = { timeout: 30_000 };
const secret = 'a-secret-that-is-long-enough-for-a-test';
const freeUrl = async (): Promise<string> => `ws://127.0.0.1:${await freePort()}`;

async function open(name: string, url: string, dataDir: string, how: object): Promise<Peer> {
  const cluster = { id: 'c', secret, ...how } as PeerOptions['cluster'];
  const peer = await openPeer({ name, dataDir, listen: { port: Number(new URL(url).port) }, advertise: url, cluster });
  onTestFinished(() => peer.close());
  return peer;
}

/** Two members stop, and the founder returns without its data. */
async function withWipedFounder(dir: () => string): ReturnType<typeof connect> {
  const [a, b] = [await freeUrl(), await freeUrl()];
  const first = dir();
  const isOnDisk = first !== ':memory:';
  if (isOnDisk) await (await open('a', a, first, { peers: { a } })).close();
  const peers = [
    await open('a', a, first, isOnDisk ? { join: [b] } : { peers: { a } }),
    await open('b', b, dir(), { join: [a] }),
  ];
  await expect.poll(() => peers[0]!.status().members.filter(({ voter }) => voter).length, patiently).toBe(2);
  const client = await connect({ urls: [a, b], cluster: { id: 'c', secret } });
  onTestFinished(() => client.close());
  await client.put('owner', 'first');
  await Promise.all(peers.map((peer) => peer.close()));
  await open('a', a, dir(), { peers: { a } });
  return client;
}

it('calls fail and name the cause while only a wiped founder runs', async () => {
  const client = await withWipedFounder(fresh);
  const message = expect.stringContaining('bootstrapped again, not restored') as unknown;
  const failure = { code: 'ERR_NO_LEADER', retryable: true, message };
  await expect(client.get('owner', { timeoutMs: 4000 })).rejects.toMatchObject(failure);
  await expect(client.put('owner', 'second', { timeoutMs: 2000 })).rejects.toMatchObject(failure);
}, 90_000);

it('a client follows the founder of a cluster that had no disks', async () => {
  const client = await withWipedFounder(() => ':memory:');
  expect(await client.get('owner', { timeoutMs: 30_000 })).toBeUndefined();
}, 90_000);

it('a write to one of two restored members names the remedy, and succeeds once the other has stopped', async () => {
  const [peers, backup] = [{ a: await freeUrl(), b: await freeUrl() }, fresh()];
  await using solo = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'c', solo: true } });
  await solo.backup(fs.createWriteStream(backup));
  const restored: Peer[] = [];
  for (const [name, url] of Object.entries(peers)) {
    const dataDir = fresh();
    await restoreBackup(fs.createReadStream(backup), { name, dataDir, cluster: { id: 'c', peers } });
    restored.push(await open(name, url, dataDir, { peers }));
  }
  await expect.poll(() => restored[0]!.status().doubt, patiently).toBeDefined();
  await using client = await connect({ urls: [peers.a], cluster: { id: 'c', secret } });
  await expect(client.put('k', 'v', { timeoutMs: 3000 })).rejects.toMatchObject({
    code: 'ERR_CORRUPT',
    outcome: 'not-applied',
    message: expect.stringContaining('Stop all the others') as unknown,
  });
  await restored[1]!.close();
  await expect.poll(() => client.put('k', 'v').then(({ ok }) => ok), patiently).toBe(true);
}, 90_000);

it.each(['join', 'discovery'])(
  'members that were each restored find each other by cluster.%s',
  async (how) => {
    const [urls, backup] = [{ a: await freeUrl(), b: await freeUrl() }, fresh()];
    const service = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'c', solo: true } });
    onTestFinished(() => service.close());
    await service.backup(fs.createWriteStream(backup));
    const finding =
      how === 'join' ? { join: Object.values(urls) } : { discovery: { kv: service, token: 't' }, expect: 2 };
    const restored: Peer[] = [];
    for (const [name, url] of Object.entries(urls)) {
      const dataDir = fresh();
      await restoreBackup(fs.createReadStream(backup), { name, dataDir, cluster: { id: 'c' } });
      restored.push(await open(name, url, dataDir, finding));
    }
    const [a, b] = restored as [Peer, Peer];
    await expect.poll(() => restored.every((peer) => peer.status().doubt !== undefined), patiently).toBe(true);
    await expect(a.put('k', 'v')).rejects.toMatchObject({ code: 'ERR_CORRUPT', outcome: 'not-applied' });

    await b.close();
    await expect.poll(() => a.put('k', 'v').then(({ ok }) => ok), patiently).toBe(true);
    await (await open('b', urls.b, fresh(), finding)).ready({ timeoutMs: 30_000 });
  },
  120_000,
);

it('a client warns once if its member has found a second cluster', async () => {
  const [peers, backup, dataDir] = [{ a: await freeUrl(), b: await freeUrl() }, fresh(), fresh()];
  const [a] = await Promise.all([open('a', peers.a, fresh(), { peers }), open('b', peers.b, fresh(), { peers })]);
  await a.ready({ timeoutMs: 30_000 });
  await a.backup(fs.createWriteStream(backup));
  await a.close();
  await restoreBackup(fs.createReadStream(backup), { name: 'a', dataDir, cluster: { id: 'c', peers } });
  await open('a', peers.a, dataDir, { peers });
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  await using client = await connect({ urls: [peers.a], cluster: { id: 'c', secret }, logger });
  await client.put('k', 'v', { timeoutMs: 30_000 });
  const warning = [{ member: 'a', others: ['b'] }, expect.stringContaining('two clusters')];
  await expect.poll(() => logger.warn.mock.calls, { timeout: 15_000 }).toEqual([warning]);
}, 90_000);
