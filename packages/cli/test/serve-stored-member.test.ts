import { freePorts } from '@coterie/examples/free-ports';
import { openStore } from '@coterie/mvcc';
import { openPeer, restoreBackup, type PeerOptions } from '@coterie/peer';
import { MemoryNetwork } from '@coterie/raft';
import { unpack } from '@coterie/test-support/archive';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import fs from 'node:fs';
import path from 'node:path';
import { describe, expect, test } from 'vitest';
import { fixture, releases } from '../../coterie/test/released/released-build.mjs';
import { planOf } from '../src/serve/plan.js';
import { readSettings } from '../src/serve/sources.js';

const fresh = temporaryPaths();
const secret = 'the secret of this test, which is long enough';
const solo = { name: 'a', cluster: { id: 'shop', solo: true } } as const;

/** A plan is only data: no address in these tests is dialed. */
async function plan(dataDir: string, flags = '', variables: Record<string, string> = {}) {
  const logged: string[] = [];
  const log = (_: object, message = ''): void => void logged.push(message);
  const settings = await readSettings(['--data-dir', dataDir, ...flags.split(' ').filter(Boolean)], variables, String);
  return { ...(await planOf(settings, { debug: log, info: log, warn: log, error: log })), logged };
}

async function directoryOf(options: Omit<PeerOptions, 'dataDir'>): Promise<string> {
  const dataDir = fresh();
  await using peer = await openPeer({ ...options, dataDir });
  await peer.ready();
  return dataDir;
}

/** The first of two members whose transport is the application's own. */
async function overOwnTransport(scheme: string): Promise<string> {
  const network = new MemoryNetwork();
  const cluster = { id: 'shop', peers: { a: `${scheme}://a`, b: `${scheme}://b` } };
  const dataDir = fresh();
  await using a = await openPeer({ name: 'a', dataDir, cluster, transport: network.transport() });
  await using b = await openPeer({ name: 'b', dataDir: ':memory:', cluster, transport: network.transport() });
  await Promise.all([a.ready(), b.ready()]);
  return dataDir;
}

/** The first of members on loopback. */
async function listening(size: number): Promise<string> {
  const ports = await freePorts(size);
  const dataDirs = ports.map(() => fresh());
  const open = (port: number, at: number) => {
    const urls = ports.map((each, index) => [`n${index}`, `ws://127.0.0.1:${each}`]);
    const cluster = { id: 'shop', secret, peers: Object.fromEntries(urls) };
    return openPeer({ name: `n${at}`, dataDir: dataDirs[at]!, listen: { host: '127.0.0.1', port }, cluster });
  };
  const peers = await Promise.all(ports.map(open));
  await Promise.all(peers.map((peer) => peer.ready()));
  await Promise.all(peers.map((peer) => peer.close()));
  return dataDirs[0]!;
}

function releasedData(release = releases.at(-1)!): string {
  const folder = fresh();
  unpack(fixture(release, 'data.br'), folder);
  return folder;
}

describe('serve takes the member from its directory', () => {
  test('but refuses one below feature level 9, unless it may raise the level', async () => {
    const dataDir = path.join(releasedData('84e042c'), 'solo');
    const message = expect.stringContaining('--feature-level-max 9');
    await expect(plan(dataDir)).rejects.toMatchObject({ code: 'ERR_FEATURE_LEVEL', level: 9, supported: 8, message });
    expect((await plan(dataDir, '--feature-level-max 9')).peer).toMatchObject({ name: 'solo', featureLevelMax: 9 });
  });

  test('and holds a damaged one, whose level is unknown, at the lowest that is served', async () => {
    const dataDir = await directoryOf(solo);
    fs.writeFileSync(path.join(dataDir, 'REBUILD'), '');
    expect((await plan(dataDir)).peer).toMatchObject({ ...solo, featureLevelMax: 9 });
  });

  test('and keeps its history, unless the configuration limits it', async () => {
    const dataDir = await directoryOf({ ...solo, featureLevelMax: 9 });
    expect((await plan(dataDir)).peer).toMatchObject({ ...solo, featureLevelMax: 9, autoCompact: false });
    const config = `${fresh()}.json`;
    const autoCompactBy = {
      historyRevisions: undefined,
      historyMs: undefined,
      historyBytes: undefined,
      joinTimeoutMs: false,
    };
    for (const [limit, autoCompact] of Object.entries(autoCompactBy)) {
      fs.writeFileSync(config, JSON.stringify({ limits: { [limit]: 60_000 } }));
      expect((await plan(dataDir, `--config ${config}`)).peer.autoCompact, limit).toBe(autoCompact);
    }
    fs.rmSync(config);
  });

  test('without opening a port for a solo member', async () => {
    expect((await plan(await directoryOf(solo))).peer.listen).toBeUndefined();
  });

  test('without opening a port to callers that its application may have refused', async () => {
    const [sole, oneOfTwo] = [await listening(1), await listening(2)];
    expect((await plan(sole)).peer.listen).toBeUndefined();
    await expect(plan(oneOfTwo)).rejects.toThrow(/--secret-file.*--insecure/);
    for (const flags of ['--listen 7001', '--advertise ws://127.0.0.1:7001', '--http 127.0.0.1:9001 --console'])
      await expect(plan(sole, flags), flags).rejects.toThrow(/--secret-file.*--insecure/);
    await expect(plan(await directoryOf(solo), '--http 127.0.0.1:9001 --console')).rejects.toThrow('--insecure');
    for (const dataDir of [sole, oneOfTwo]) {
      expect((await plan(dataDir, '', { COTERIE_SECRET: secret })).peer.listen).toBeDefined();
      expect((await plan(dataDir, '--insecure')).peer.listen).toBeDefined();
    }
  });

  test('also if its store is damaged, so that it can rebuild it', async () => {
    const dataDir = path.join(releasedData(), 'grown', 'b');
    fs.writeFileSync(path.join(dataDir, 'REBUILD'), '');
    const { peer } = await plan(dataDir, '--insecure');
    expect([peer.name, peer.cluster.join?.length]).toEqual(['b', 4]);
  });

  test('but not a removed one', async () => {
    await expect(plan(path.join(releasedData(), 'grown', 'gone'))).rejects.toMatchObject({ code: 'ERR_REMOVED' });
  });

  test.skipIf(process.geteuid?.() !== 0)("but not as root from another user's", async () => {
    const dataDir = await directoryOf(solo);
    fs.chownSync(path.join(dataDir, 'store'), 65_534, 65_534);
    await expect(plan(dataDir)).rejects.toThrow('belongs to user 65534');
  });

  test('and explains that it cannot use the transport of the application', async () => {
    await expect(plan(await overOwnTransport('memory'))).rejects.toThrow(/memory:\/\/a.*custom transport/);
    expect((await plan(await overOwnTransport('ws'), '--insecure --listen 7001')).logged.join()).toContain(
      'listen.streams',
    );
  });
});

describe('serve uses only its settings', () => {
  test.each([
    ['--name a', {}],
    ['--cluster shop', {}],
    ['--name a --peers a=ws://127.0.0.1:7001', {}],
    ['--listen 7002 --join ws://127.0.0.1:7001', {}],
    ['--dns members.test:7001', {}],
    ['--listen-client-urls http://127.0.0.1:2379', {}],
    ['--listen 7002 --quota-backend-bytes 1000000', {}],
    ['', { COTERIE_NAME: 'a' }],
    ['', { COTERIE_CLUSTER: 'shop' }],
    ['', { ETCD_NAME: 'a' }],
  ])("with '%s' and %j", async (flags, variables) => {
    const { standIn, peer } = await plan(await directoryOf(solo), flags, variables);
    expect([standIn, peer.featureLevelMax]).toEqual([undefined, undefined]);
  });

  test('if only a variable names the directory', async () => {
    const settings = await readSettings([], { COTERIE_DATA_DIR: await directoryOf(solo) }, String);
    const log = (): void => undefined;
    expect((await planOf(settings, { debug: log, info: log, warn: log, error: log })).standIn).toBeUndefined();
  });

  const directories: Record<string, () => Promise<string> | string> = {
    'does not exist': fresh,
    'is empty': () => fs.mkdirSync(fresh(), { recursive: true })!,
    'has the default member': () => directoryOf({ name: 'default', cluster: { id: 'default', solo: true } }),
    'belongs to a store': () => path.join(releasedData(), 'store'),
    'belongs to a state machine': () => path.join(releasedData(), 'machine', 'a'),
    'never became a member': async () => {
      const [port = 0, other] = await freePorts(2);
      const peers = { a: `ws://127.0.0.1:${port}`, b: `ws://127.0.0.1:${other}` };
      const dataDir = fresh();
      await (await openPeer({ name: 'a', dataDir, listen: { port }, cluster: { id: 'shop', peers } })).close();
      return dataDir;
    },
    'was restored, and adopts the first list of members': async () => {
      const [dataDir, backup] = [fresh(), fresh()];
      await using store = await openStore({ dir: ':memory:' });
      await store.backup(fs.createWriteStream(backup));
      await restoreBackup(fs.createReadStream(backup), { name: 'a', dataDir, cluster: { id: 'shop' } });
      return dataDir;
    },
  };
  test.each(Object.entries(directories))('for a directory that %s', async (_, make) => {
    const dataDir = await make();
    const files = (): unknown => fs.existsSync(dataDir) && fs.readdirSync(dataDir, { recursive: true });
    const before = files();
    const { standIn, peer } = await plan(dataDir);
    expect([standIn, peer.name, peer.cluster.id, peer.autoCompact]).toEqual([
      undefined,
      'default',
      'default',
      undefined,
    ]);
    expect(files()).toEqual(before);
  });
});
