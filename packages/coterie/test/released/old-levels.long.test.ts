// The last release can still be held at every old feature level, so it writes their data.
import fs from 'node:fs';
import path from 'node:path';
import { freePorts } from '@coterie/examples/free-ports';
import { lowestServedLevel } from '@coterie/kv/commands';
import { openStore } from '@coterie/mvcc';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { run } from '../../../cli/test/command.js';
import * as current from '../../src/index.js';
import { describe as read, fill, goOn } from './content.mjs';
import { importInstalled, importRelease, type Build } from './import-release.js';
import { lastRelease } from './released-build.mjs';

const newPath = temporaryPaths();
const installed = newPath();
const patience = { timeoutMs: 30_000 };
const polling = { timeout: 30_000 };

let released: Build;
beforeAll(async () => {
  released = await importRelease(lastRelease, installed);
});

/** Copies the directory of an open handle. Without the checkpoint of a close, its log must be replayed. */
function crashImage(dir: string): string {
  const image = newPath();
  fs.cpSync(dir, image, { recursive: true });
  return image;
}

describe.each(Array.from({ length: lowestServedLevel }, (_, at) => at + 1))('a log that ends at level %i', (level) => {
  async function expectWhole(kv: Parameters<typeof read>[0], state: Awaited<ReturnType<typeof read>>): Promise<void> {
    expect(await read(kv)).toEqual(state);
    expect(await kv.add('new', 1, { ttlMs: 60_000, restartTtl: true })).toMatchObject({ revision: state.revision + 1 });
  }

  test('opens as a store', async () => {
    const build = await importInstalled<{ openStore: typeof openStore }>(installed, '@coterie/mvcc');
    const dir = newPath();
    await using old = await build.openStore({ dir, featureLevelMax: level });
    await fill(old);
    const state = await read(old);
    await using store = await openStore({ dir: crashImage(dir) });
    await expectWhole(store, state);
  });

  test('opens as a solo peer', async () => {
    const options = { name: 'a', cluster: { id: 'old', solo: true } } as const;
    const dataDir = newPath();
    await using old = await released.openPeer({ ...options, dataDir, featureLevelMax: level });
    await expect.poll(() => old.status().featureLevel, polling).toBe(level);
    await fill(old);
    const state = await read(old);
    await using peer = await current.openPeer({ ...options, dataDir: crashImage(dataDir) });
    await peer.ready();
    await expectWhole(peer, state);
  });
});

/** Three members that the last release has run at level 4, and has closed. */
async function oldCluster() {
  const folder = newPath();
  const ports = await freePorts(3);
  const names = ['a', 'b', 'c'];
  const peers = Object.fromEntries(names.map((name, at) => [name, `ws://127.0.0.1:${ports[at]}`]));
  const open = async (build: Build, name: string, more: Partial<current.PeerOptions> = {}): Promise<current.Peer> => {
    const place = { name, dataDir: path.join(folder, name), listen: { port: ports[names.indexOf(name)]! } };
    const peer = await build.openPeer({ ...place, cluster: { id: 'old', peers }, logger: false, ...more });
    onTestFinished(() => peer.close());
    return peer;
  };
  const old = await Promise.all(names.map((name) => open(released, name, { featureLevelMax: 4 })));
  await expect.poll(() => old.map((peer) => peer.status().featureLevel), polling).toEqual([4, 4, 4]);
  await old[0]!.put('from', 'level 4');
  await Promise.all(old.map((peer) => peer.get('from')));
  await Promise.all(old.map((peer) => peer.close()));
  return { open, peers };
}

test('calls name a member that holds an old level, but serializable reads and backups work', async () => {
  const { open, peers } = await oldCluster();
  const holder = await open(released, 'c', { featureLevelMax: 4 });
  const a = await open(current, 'a');
  await holder.ready(patience);
  const b = await open(current, 'b');
  const connection = { urls: [peers['a']!], cluster: { id: 'old' }, logger: false } as const;
  const refused = { code: 'ERR_FEATURE_LEVEL', message: expect.stringContaining("held by 'c'") };
  const unwritten = { ...refused, outcome: 'not-applied' };
  await Promise.all([
    expect(a.ready()).rejects.toMatchObject({ ...refused, level: 9, supported: 4 }),
    expect(b.get('from')).rejects.toMatchObject(refused),
    expect(b.put('k', 'v')).rejects.toMatchObject(unwritten),
    expect(a.members.remove('c')).rejects.toMatchObject(unwritten),
  ]);
  // A client moves to the leader, and the old member would serve it.
  await holder.transferLeadership({ to: 'a' });
  await using client = await current.connect(connection);
  await Promise.all([
    expect(client.get('from')).rejects.toMatchObject(refused),
    expect(client.put('k', 'v')).rejects.toMatchObject(unwritten),
  ]);
  for (const kv of [a, client]) expect((await kv.get('from', { consistency: 'serializable' }))?.value).toBe('level 4');
  expect(await a.backup(new WritableStream<Uint8Array>())).toMatchObject({ revision: 2 });
  const variables = { COTERIE_URLS: peers['a']!, COTERIE_CLUSTER: 'old' };
  expect(await run(variables, ['backup', newPath(), '--timeout', '60s'])).toMatchObject({ code: 0 });

  const waiting = [a.put('order', 'first', patience), a.put('order', 'second', patience)];
  await holder.close();
  await Promise.all([...waiting, client.put('k', 'v', patience)]);
  expect((await b.get('order'))?.value).toBe('second');
  await expect.poll(() => a.status().featureLevel, polling).toBe(lowestServedLevel);
});

test('a follower raises the level if its leader runs the last release, which waits for a lost member', async () => {
  const { open } = await oldCluster();
  // Any member campaigns soon after its start, so the leader is chosen before the follower starts.
  const [leader, lost] = await Promise.all([open(released, 'a'), open(released, 'c', { featureLevelMax: 4 })]);
  await lost.ready(patience);
  if (lost.status().leader !== 'a') await lost.transferLeadership({ to: 'a' });
  const follower = await open(current, 'b', { electionTimeoutMs: 20_000, heartbeatMs: 100 });
  await expect.poll(() => follower.status(), polling).toMatchObject({ leader: 'a', featureLevel: 4 });
  await lost.close();
  await follower.ready(patience);
  expect(follower.status()).toMatchObject({ leader: 'a', featureLevel: lowestServedLevel });
  await goOn(follower, 'today/');
  expect(await read(leader)).toEqual(await read(follower));
});

test('an old backup that was restored on two members serves reads, and writes name the remedy', async () => {
  const [backup, ports] = [newPath(), await freePorts(2)];
  const solo = { id: 'old', solo: true } as const;
  await using old = await released.openPeer({ name: 'a', dataDir: newPath(), cluster: solo, featureLevelMax: 8 });
  await old.put('from', 'level 8');
  await old.backup(fs.createWriteStream(backup));
  const cluster = { id: 'old', peers: { a: `ws://127.0.0.1:${ports[0]}`, b: `ws://127.0.0.1:${ports[1]}` } };
  const places = ['a', 'b'].map((name) => ({ name, dataDir: newPath(), cluster }));
  for (const place of places) await current.restoreBackup(fs.createReadStream(backup), place);
  const rivals = await Promise.all(
    places.map((place, at) => current.openPeer({ ...place, listen: { port: ports[at]! }, logger: false })),
  );
  for (const peer of rivals) onTestFinished(() => peer.close());
  for (const peer of rivals) {
    await peer.ready({ timeoutMs: 10_000 });
    expect((await peer.get('from'))?.value).toBe('level 8');
    await expect.poll(() => peer.status().doubt, polling).toBeDefined();
    await expect(peer.put('k', 'v')).rejects.toMatchObject({ code: 'ERR_CORRUPT', outcome: 'not-applied' });
  }
});
