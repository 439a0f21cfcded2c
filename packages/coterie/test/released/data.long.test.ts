import { lowestServedLevel } from '@coterie/kv/commands';
import { freePort, freePorts } from '@coterie/examples/free-ports';
import { MvccStateMachine, openStore, restoreStore, type KvStore } from '@coterie/mvcc';
import { openLevelStore } from '@coterie/store';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { openPeer, recoverCluster, restoreBackup, type Peer } from '../../src/index.js';
import { unpack } from '@coterie/test-support/archive';
import { describe as read, describeTtlKeys, goOn, putTtlKeys } from './content.mjs';
import { expectPast } from './past-reads.js';
import { transferredBytes } from './transferred-bytes.js';
import { fixture, installRelease, lastRelease, releases } from './released-build.mjs';

// The tests read every retained revision.
vi.setConfig({ testTimeout: 240_000 });

type State = Awaited<ReturnType<typeof read>>;

/** The level that allows a rollback to the last release. */
const lastLevel: number = JSON.parse(fs.readFileSync(fixture(lastRelease, 'manifest.json'), 'utf8')).newestFeatureLevel;

let root: string;
beforeAll(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-released-'));
  installRelease(lastRelease, root);
  for (const program of ['content.mjs', 'read-data.mjs'])
    fs.copyFileSync(new URL(program, import.meta.url), path.join(root, program));
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

const solo = (name: string, dataDir: string, featureLevelMax?: number): Promise<Peer> =>
  openPeer({ name, dataDir, cluster: { id: 'released', solo: true }, featureLevelMax });

/** What the last release reads, in a process of its own. */
async function readByRelease(...args: string[]): Promise<State> {
  const program = path.join(root, 'read-data.mjs');
  const { stdout } = await promisify(execFile)(process.execPath, [program, ...args], { maxBuffer: 1 << 26 });
  return JSON.parse(stdout) as State;
}

/** A backup fails unless the keys match the content sum, which the release has stored. */
async function expectBackup(kv: Peer | KvStore, { revision }: Pick<State, 'revision'>): Promise<void> {
  expect(await kv.backup(new WritableStream<Uint8Array>())).toMatchObject({ revision });
}

/** What is written from here on is there too when it is opened again. */
async function writesOn<T extends Peer | KvStore>(kv: T, again: () => Promise<T>): Promise<State> {
  const before = await read(kv);
  await expectBackup(kv, before);
  await goOn(kv, 'today/');
  const after = await read(kv);
  // Keys, the newest of which are new, and all that happened since, in the order in which it happened.
  expect(after.revision).toBe(before.revision + 21);
  expect(after.history.slice(0, before.history.length)).toEqual(before.history);
  await kv.close();
  const reopened = await again();
  expect(await read(reopened)).toEqual(after);
  await expectBackup(reopened, after);
  await reopened.close();
  return after;
}

describe.each(releases)('data of %s', (release) => {
  const at = (name: string): string => path.join(root, release, 'data', name);
  const was = (name: string) => JSON.parse(fs.readFileSync(at(`${name}.json`), 'utf8')) as State;

  beforeAll(() => unpack(fixture(release, 'data.br'), at('')));

  test('a store opens with all its data, accepts writes, and can be rolled back to the last release', async () => {
    const open = (): Promise<KvStore> => openStore({ dir: at('store'), featureLevelMax: lastLevel });
    const store = await open();
    expect(await read(store)).toEqual(was('store'));
    await expectPast(store, was('store'));
    const after = await writesOn(store, open);
    expect(await readByRelease('store', at('store'))).toEqual(after);
  });

  test.each(['solo', 'killed'])('a solo peer (%s) keeps its data and quotas, and can be rolled back', async (name) => {
    const { quotas, ...state } = was(name) as State & { quotas: unknown };
    const open = (): Promise<Peer> => solo(name, at(name), lastLevel);
    const peer = await open();
    await peer.ready();
    expect(await read(peer)).toEqual(state);
    await expectPast(peer, state);
    expect(await peer.quotas.list()).toEqual(quotas);
    const after = await writesOn(peer, open);
    expect(await readByRelease('solo', at(name), name)).toEqual(after);
  });

  test('one member of the cluster is recovered by force, with its keys and leases', async () => {
    const { entries, leases, content } = was('cluster');
    const dataDir = at('survivor');
    fs.cpSync(at('cluster/a'), dataDir, { recursive: true });
    await recoverCluster({ dataDir });
    const port = await freePort();
    const cluster = { id: 'released', join: [`ws://127.0.0.1:${port}`] };
    await using peer = await openPeer({ name: 'a', dataDir, listen: { port, host: '127.0.0.1' }, cluster });
    await peer.ready();
    expect(await read(peer)).toMatchObject({ entries, leases, content });
    await (await peer.attachLease(77)).revoke();
    expect(await peer.get('leased/1')).toBeUndefined();
  });

  test('a cluster that has lost one of three members reaches level 9, and replaces that member', async () => {
    const { quotas, ...state } = was('cluster') as State & { quotas: unknown };
    const ports = await freePorts(4);
    const urls = ports.map((port) => `ws://127.0.0.1:${port}`);
    const peers = { a: urls[0]!, b: urls[1]!, c: urls[2]! };
    const open = (name: string, port: number, cluster: { peers: typeof peers } | { join: string[] }): Promise<Peer> =>
      openPeer({
        ...{ name, dataDir: at(`two-of-three/${name}`), cluster: { id: 'released', ...cluster } },
        ...{ listen: { port, host: '127.0.0.1' }, electionTimeoutMs: 500 },
      });
    for (const name of ['a', 'b']) fs.cpSync(at(`cluster/${name}`), at(`two-of-three/${name}`), { recursive: true });
    await using a = await open('a', ports[0]!, { peers });
    await using b = await open('b', ports[1]!, { peers });
    for (const peer of [a, b]) {
      await peer.ready({ timeoutMs: 60_000 });
      expect(peer.status().featureLevel, peer.name).toBe(lowestServedLevel);
      expect(await read(peer), peer.name).toEqual(state);
      expect(await peer.quotas.list(), peer.name).toEqual(quotas);
    }
    await b.members.remove('c');
    await using d = await open('d', ports[3]!, { join: [peers.a] });
    await d.ready({ timeoutMs: 60_000 });
    expect(await read(d)).toMatchObject({ entries: state.entries, leases: state.leases });
    await goOn(d, 'today/');
  });

  test('a cluster of three, of which two members were killed, continues and grows', async () => {
    const { quotas, ...state } = was('cluster') as State & { quotas: unknown };
    const names = ['a', 'b', 'c'];
    const ports = await freePorts(names.length);
    const peers = Object.fromEntries(names.map((name, i) => [name, `ws://127.0.0.1:${ports[i]!}`]));
    const open = await Promise.all(
      names.map((name, i) =>
        openPeer({
          ...{ name, dataDir: at(`cluster/${name}`), cluster: { id: 'released', peers } },
          ...{ listen: { port: ports[i]!, host: '127.0.0.1' }, electionTimeoutMs: 500 },
        }),
      ),
    );
    try {
      await Promise.all(open.map((peer) => peer.ready()));
      for (const peer of open) {
        expect(await read(peer), peer.name).toEqual(state);
        expect(await peer.quotas.list(), peer.name).toEqual(quotas);
        await expectBackup(peer, state);
      }
      await expectPast(open[0]!, state);
      await goOn(open[1]!, 'today/');
      const after = await read(open[0]!);
      expect(after.revision).toBe(state.revision + 21);
      expect(await read(open[2]!)).toEqual(after);

      await using joiner = await openPeer({
        name: 'd',
        dataDir: at('cluster/d'),
        listen: { port: await freePort(), host: '127.0.0.1' },
        cluster: { id: 'released', join: Object.values(peers) },
      });
      await joiner.ready({ timeoutMs: 60_000 });
      expect(await read(joiner)).toMatchObject({ entries: after.entries, leases: after.leases });
    } finally {
      await Promise.all(open.map((peer) => peer.close()));
    }
  });

  test.each(['store', 'cluster'])('a backup of a %s is restored, as a store and as a peer', async (name) => {
    const { revision, entries, leases, content } = was(name);
    const bumpRevisions = 1000;
    const file = (): fs.ReadStream => fs.createReadStream(at(`${name}.backup`));
    const restored = { revision: revision + bumpRevisions, entries, leases, content };

    const dir = at(`${name}-restored-store`);
    await restoreStore(file(), { dir, bumpRevisions });
    const store = await openStore({ dir });
    expect(await read(store)).toMatchObject(restored);
    await expectBackup(store, restored);
    await store.close();

    const dataDir = at(`${name}-restored-peer`);
    await restoreBackup(file(), { dataDir, name: 'x', cluster: { id: 'released', solo: true }, bumpRevisions });
    const peer = await solo('x', dataDir);
    await peer.ready();
    expect(await read(peer)).toMatchObject(restored);
    await expectBackup(peer, restored);
    await peer.close();
  });
});

test('the last release restores a backup that the current build made at its feature level', async () => {
  const store = await openStore({ dir: ':memory:', featureLevelMax: lastLevel });
  await goOn(store, 'today/');
  const { revision, entries, content } = await read(store);
  const backup = path.join(root, 'today.backup');
  await store.backup(fs.createWriteStream(backup));
  await store.close();
  const restored = await readByRelease('restore', path.join(root, 'restored-by-release'), backup);
  expect(restored).toMatchObject({ revision: revision + 1_000_000_000, entries, content });
});

// `unpaged.br` has a solo peer at level 8, with keys for several pages in its checkpoint, and later ones in its log.
test('many keys with a TTL of 0.5.0 keep their leases when level 9 moves them into pages', async () => {
  const folder = path.join(root, 'unpaged');
  unpack(fixture('84e042c', 'unpaged.br'), folder);
  let expected = JSON.parse(fs.readFileSync(path.join(folder, 'unpaged.json'), 'utf8'));
  expect(expected).toHaveLength(2_100);
  for (let run = 0; run < 3; run++) {
    await using peer = await solo('unpaged', path.join(folder, 'unpaged'), lowestServedLevel);
    await peer.ready();
    expect(peer.status().featureLevel).toBe(lowestServedLevel);
    expect(await describeTtlKeys(peer)).toEqual(expected);
    await putTtlKeys(peer, run + 2);
    // This writes a checkpoint.
    await peer.compact(peer.status().revision, { physical: true });
    expected = await describeTtlKeys(peer);
  }
});

test.each([8, 9])('snapshots and backups at level %i have the bytes of the last release', async (level) => {
  const load = createRequire(path.join(root, 'program.js'));
  const released = await transferredBytes(
    load('@coterie/store').openLevelStore,
    load('@coterie/mvcc').MvccStateMachine,
    level,
  );
  expect(await transferredBytes(openLevelStore, MvccStateMachine, level)).toEqual(released);
  expect(released.backup.length).toBeGreaterThan(1_000_000);
});
