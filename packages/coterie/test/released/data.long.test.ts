import { freePorts } from '@coterie/examples/free-ports';
import { MvccStateMachine, openStore, restoreStore, type KvStore } from '@coterie/mvcc';
import { openLevelStore } from '@coterie/store';
import { execFile } from 'node:child_process';
import fs from 'node:fs';
import { createRequire } from 'node:module';
import os from 'node:os';
import path from 'node:path';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { openPeer, restoreBackup, type Peer } from '../../src/index.js';
import { unpack } from '@coterie/test-support/archive';
import { describe as read, goOn } from './content.mjs';
import { expectPast } from './past-reads.js';
import { transferredBytes } from './transferred-bytes.js';
import { fixture, installRelease, releases } from './released-build.mjs';

// The tests read every retained revision.
vi.setConfig({ testTimeout: 240_000 });

type State = Awaited<ReturnType<typeof read>>;

let root: string;
beforeAll(() => {
  root = fs.mkdtempSync(path.join(os.tmpdir(), 'coterie-released-'));
});
afterAll(() => fs.rmSync(root, { recursive: true, force: true }));

const solo = (name: string, dataDir: string, featureLevelMax?: number): Promise<Peer> =>
  openPeer({ name, dataDir, cluster: { id: 'released', solo: true }, featureLevelMax });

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
  const { newestFeatureLevel } = JSON.parse(fs.readFileSync(fixture(release, 'manifest.json'), 'utf8'));
  const at = (name: string): string => path.join(root, release, 'data', name);
  const was = (name: string) => JSON.parse(fs.readFileSync(at(`${name}.json`), 'utf8')) as State;

  /** What the released build reads, in a process of its own. */
  async function readByRelease(...args: string[]): Promise<State> {
    const program = path.join(root, release, 'read-data.mjs');
    const { stdout } = await promisify(execFile)(process.execPath, [program, ...args], { maxBuffer: 1 << 26 });
    return JSON.parse(stdout) as State;
  }

  beforeAll(() => {
    const folder = path.join(root, release);
    installRelease(release, folder);
    unpack(fixture(release, 'data.br'), path.join(folder, 'data'));
    for (const program of ['content.mjs', 'read-data.mjs'])
      fs.copyFileSync(new URL(program, import.meta.url), path.join(folder, program));
  });

  test('a store opens with all its data, accepts writes, and can be downgraded under featureLevelMax', async () => {
    const open = (): Promise<KvStore> => openStore({ dir: at('store'), featureLevelMax: newestFeatureLevel });
    const store = await open();
    expect(await read(store)).toEqual(was('store'));
    await expectPast(store, was('store'));
    const after = await writesOn(store, open);
    expect(await readByRelease('store', at('store'))).toEqual(after);
  });

  test.each(['solo', 'killed'])('a solo peer (%s) keeps its data and quotas, and can be downgraded', async (name) => {
    const { quotas, ...state } = was(name) as State & { quotas: unknown };
    const open = (): Promise<Peer> => solo(name, at(name), newestFeatureLevel);
    const peer = await open();
    await peer.ready();
    expect(await read(peer)).toEqual(state);
    await expectPast(peer, state);
    expect(await peer.quotas.list()).toEqual(quotas);
    const after = await writesOn(peer, open);
    expect(await readByRelease('solo', at(name), name)).toEqual(after);
  });

  test('a cluster of three, of which two members were killed', async () => {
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

  test('that release restores a backup that the current build made under featureLevelMax', async () => {
    const store = await openStore({ featureLevelMax: newestFeatureLevel });
    await goOn(store, 'today/');
    const { revision, entries, content } = await read(store);
    const backup = at('today.backup');
    await store.backup(fs.createWriteStream(backup));
    await store.close();
    const restored = await readByRelease('restore', at('restored-by-release'), backup);
    expect(restored).toMatchObject({ revision: revision + 1_000_000_000, entries, content });
  });
});

describe('many keys with a TTL, and 0.5.0', () => {
  let load: NodeJS.Require;
  beforeAll(() => {
    installRelease('84e042c', path.join(root, 'unpaged'));
    load = createRequire(path.join(root, 'unpaged', 'program.js'));
  });

  test('a downgrade works at level 8; at level 9, 0.5.0 refuses the directory without damaging it', async () => {
    const options = { name: 'a', dataDir: path.join(root, 'ttl'), cluster: { id: 'released', solo: true as const } };
    const old = (): Promise<Peer> => load('coterie').openPeer(options);
    const held = (): Promise<Peer> => openPeer({ ...options, featureLevelMax: 8 });
    const leasesOf = async (peer: Peer): Promise<string> => {
      const { entries } = await peer.range({ all: true });
      const leases = (await peer.leases()).map(({ id, ttlMs }) => [id, ttlMs]);
      expect(leases).toHaveLength(entries.length);
      return JSON.stringify([entries, leases]);
    };
    let [expected, runs] = ['[[],[]]', 0];
    /** Finds what the last run left, and overwrites a part of it. */
    async function run(open: () => Promise<Peer>, level: number): Promise<void> {
      await using peer = await open();
      await peer.ready();
      await vi.waitFor(() => expect(peer.status().featureLevel).toBe(level), 30_000);
      expect(await leasesOf(peer)).toBe(expected);
      const stride = ++runs;
      const keys = Array.from({ length: 2_000 / stride }, (_, at) => `session/${at * stride}/`.padEnd(100, 'x'));
      await Promise.all(keys.map((key, at) => peer.put(key, 'x', { ttlMs: 3_600_000 + at })));
      // This writes a checkpoint.
      await peer.compact(peer.status().revision, { physical: true });
      expected = await leasesOf(peer);
    }
    for (const open of [old, held, old]) await run(open, 8);
    await run(() => openPeer(options), 9);
    await expect(old()).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL' });
    await run(() => openPeer(options), 9);
  });

  test('snapshots and backups have the same bytes at level 8', async () => {
    const released = await transferredBytes(
      load('@coterie/store').openLevelStore,
      load('@coterie/mvcc').MvccStateMachine,
    );
    expect(await transferredBytes(openLevelStore, MvccStateMachine)).toEqual(released);
    expect(released.backup.length).toBeGreaterThan(1_000_000);
  });
});
