import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { setTimeout as sleep } from 'node:timers/promises';
import { streamBackup } from '@coterie/client';
import type { Consistency } from '@coterie/kv';
import { readBackup } from '@coterie/mvcc/parts';
import { MemoryNetwork } from '@coterie/raft';
import { ClassicLevel } from 'classic-level';
import { describe, expect, onTestFinished, test } from 'vitest';
import { run } from '../../../cli/test/command.js';
import { scheduleBackups } from '../../src/backups.js';
import { createConsole } from '../../src/console.js';
import { serveEtcd } from '../../src/etcd.js';
import { openPeer, type Peer } from '../../src/index.js';
import { secret, Site, type Handle, type Kind } from './handles.js';

/** Every way to take a backup, on stores whose records all pass their own checksums but are not the right ones. */

const keys = Array.from({ length: 300 }, (_, at) => `orders/${String(at).padStart(3, '0')}`);
const deleted = 'orders/deleted';
const hidden = keys[150]!;
const stored = (key: string): string => `k${key}`;

type Level = ClassicLevel<string, Buffer>;
/** @param earlier the stored records before the last writes */
type Damage = (level: Level, earlier: ReadonlyMap<string, Buffer>) => Promise<void>;

const revived =
  (key: string): Damage =>
  (level, earlier) =>
    level.put(stored(key), earlier.get(stored(key))!);

const hide = (level: Level): Promise<void> => level.del(stored(hidden));

const damages: Readonly<Record<string, Damage>> = {
  'one record is hidden': hide,
  'the rest of the range is hidden': (level) => level.clear({ gte: stored(keys[200]!), lte: stored(keys.at(-1)!) }),
  'an older version is visible': revived(keys[0]!),
  'a deleted key is visible': revived(deleted),
};

async function withLevel<T>(site: Site, use: (level: Level) => Promise<T>): Promise<T> {
  const store = `${site.options(0).dataDir}/store`;
  const current = fs.readFileSync(`${store}/CURRENT`, 'utf8').trim();
  const level: Level = new ClassicLevel(`${store}/${current}/kv`, { valueEncoding: 'buffer' });
  await level.open({ createIfMissing: false });
  return use(level).finally(() => level.close());
}

/** Leaves a closed directory whose keys are all in LevelDB. */
async function prepare(site: Site, kind: Kind, damage?: Damage): Promise<void> {
  const write = async (writes: (kv: Handle) => Promise<unknown>): Promise<void> => {
    const kv = await site.open(kind === 'store' ? kind : 'peer', { logger: false });
    await writes(kv);
    await kv.compact((await kv.put('last', '')).revision, { physical: true });
    await kv.close();
  };
  await write((kv) => Promise.all([...keys, deleted].map((key) => kv.put(key, 'v'.repeat(1_000)))));
  const earlier = await withLevel(site, async (level) => new Map(await level.iterator().all()));
  await write((kv) => Promise.all([kv.put(keys[0]!, 'newer'), kv.delete(deleted)]));
  if (damage !== undefined) await withLevel(site, (level) => damage(level, earlier));
}

/** What a way works with. A backup that it stores goes into `folder`. */
interface Place {
  readonly site: Site;
  readonly handle: Handle;
  readonly folder: string;
  readonly consistency?: Consistency;
}

interface Way {
  readonly kind: Kind;
  /** Resolves with the backup if it was reported as a success. */
  readonly take: (place: Place) => Promise<Uint8Array>;
  /** Matches the failure. Default: the code ERR_CORRUPT. */
  readonly failure?: RegExp;
  /** The backup is taken while nothing has the directory open. */
  readonly offline?: true;
  /** Coterie names the files, so a failure must leave them as they were. */
  readonly ownsFiles?: true;
  /** The caller cannot choose the consistency. */
  readonly fixedConsistency?: true;
}

async function toStream({ handle, folder, consistency }: Place): Promise<Uint8Array> {
  await handle.backup(fs.createWriteStream(`${folder}/backup`), { consistency });
  return fs.readFileSync(`${folder}/backup`);
}

function command(kind: Kind, flags: (site: Site) => readonly string[]): Way {
  const take = async ({ site, folder, consistency }: Place): Promise<Uint8Array> => {
    const env = { COTERIE_CLUSTER: 'handles', COTERIE_SECRET: secret };
    const chosen = consistency === undefined ? [] : ['--consistency', consistency];
    const { code, err } = await run(env, ['backup', `${folder}/backup`, ...flags(site), ...chosen]);
    if (code !== 0) throw new Error(err);
    return fs.readFileSync(`${folder}/backup`);
  };
  return { kind, take, ownsFiles: true };
}

const dataDirFlag = (site: Site): string[] => ['--data-dir', site.options(0).dataDir];

async function scheduled({ handle, folder }: Place): Promise<Uint8Array> {
  const backups = await scheduleBackups(handle, { to: folder, schedule: '0 0 29 2 *', keep: { last: 1 } });
  try {
    return fs.readFileSync((await backups.run()).address);
  } finally {
    await backups.close();
  }
}

async function fromGateway({ handle }: Place): Promise<Uint8Array> {
  const { url } = await serveEtcd(handle as unknown as Peer, { port: 0, open: true });
  const response = await fetch(`${url}/v3/maintenance/snapshot`, { method: 'POST' });
  const blobs = (await response.text())
    .trim()
    .split('\n')
    .map((line) => {
      const { result } = JSON.parse(line) as { result?: { blob?: string } };
      if (result === undefined) throw new Error(line);
      return Buffer.from(result.blob ?? '', 'base64');
    });
  return Buffer.concat(blobs);
}

async function fromConsole({ handle }: Place): Promise<Uint8Array> {
  const server = createServer(createConsole(handle as unknown as Peer, { open: true }));
  onTestFinished(() => server.close().closeAllConnections());
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const url = `http://127.0.0.1:${(server.address() as AddressInfo).port}/console-api/backup`;
  const response = await fetch(url, { headers: { 'sec-fetch-site': 'same-origin' } });
  return new Uint8Array(await response.arrayBuffer());
}

function throughClient({ handle, consistency = 'linearizable' }: Place): Promise<Uint8Array> {
  const { signal } = new AbortController();
  return buffer(streamBackup(handle, { consistency, signal }));
}

const ways: Readonly<Record<string, Way>> = {
  'a store': { kind: 'store', take: toStream },
  'a peer': { kind: 'peer', take: toStream },
  'an engine thread': { kind: 'thread', take: toStream },
  'a shared host': { kind: 'shared host', take: toStream },
  'a shared worker': { kind: 'shared worker', take: toStream },
  'a client': { kind: 'client', take: throughClient },
  'a schedule': { kind: 'peer', take: scheduled, ownsFiles: true, fixedConsistency: true },
  'the etcd gateway': { kind: 'peer', take: fromGateway, failure: /"error"/, fixedConsistency: true },
  // The status was sent with the first bytes, so the download breaks off.
  'the console': { kind: 'peer', take: fromConsole, failure: /terminated/, fixedConsistency: true },
  'the command with a URL': command('peer', (site) => ['--urls', Object.values(site.peers)[0]!]),
  'the command beside a shared peer': command('shared host', dataDirFlag),
  'the offline command on a peer': { ...command('peer', (site) => ['--offline', ...dataDirFlag(site)]), offline: true },
  'the offline command on a store': {
    ...command('store', (site) => ['--offline', ...dataDirFlag(site)]),
    offline: true,
  },
};

async function placeFor(site: Site, { kind, offline }: Way): Promise<Place> {
  const folder = `${site.dir}/backups`;
  fs.mkdirSync(folder, { recursive: true });
  return { site, folder, handle: offline ? (undefined as never) : await site.open(kind, { logger: false }) };
}

/** @throws CoterieError ERR_CORRUPT unless the backup is complete */
async function ordersIn(backup: Uint8Array): Promise<string[]> {
  const found: string[] = [];
  for await (const part of readBackup(Readable.from([backup])))
    if (part.kind === 'keys') found.push(...part.items.map(({ key }) => key));
  return found.filter((key) => key.startsWith('orders/'));
}

const filesIn = (folder: string): [string, string][] =>
  fs.readdirSync(folder).map((name) => [name, fs.readFileSync(`${folder}/${name}`, 'latin1')]);

/** The store or the member that has the data. */
const holderOf = ({ site, handle }: Place): Pick<Peer, 'closed'> => site.server ?? handle.peer ?? handle;

const local = { consistency: 'serializable' } as const;
const refusal = { code: 'ERR_CORRUPT' };
const patiently = { timeout: 30_000, interval: 100 };
const others = keys.filter((key) => key !== hidden);

/** The keys of the member's own copy. */
async function exported(kv: Pick<Peer, 'range'>): Promise<string[]> {
  return (await kv.range({ prefix: 'orders/' }, local)).entries.map(({ key }) => key);
}

/** Also checks that nothing is left that looks like a complete backup. */
async function expectFailure(way: Way, place: Place): Promise<void> {
  if (way.ownsFiles) fs.writeFileSync(`${place.folder}/backup`, 'an earlier backup');
  const before = filesIn(place.folder);
  const outcome = await way.take(place).then(
    () => 'success',
    (error: unknown) => `${(error as { code?: string }).code} ${String(error)}`,
  );
  expect(outcome).toMatch(way.failure ?? /ERR_CORRUPT/);
  if (way.ownsFiles) expect(filesIn(place.folder)).toEqual(before);
  else
    for (const [, partial] of filesIn(place.folder))
      await expect(ordersIn(Buffer.from(partial, 'latin1'))).rejects.toThrow('truncated');
}

describe.each(Object.entries(ways))('a backup through %s', (_name, way) => {
  test('has all keys of an intact store', async () => {
    await using site = await Site.of(1);
    await prepare(site, way.kind);
    expect(await ordersIn(await way.take(await placeFor(site, way)))).toEqual(keys);
  });

  const effect = way.offline ? 'leaves the directory usable' : 'stops the only copy, which reopens';
  test.each(Object.entries(damages))(`fails and ${effect} for an export, if %s`, async (_what, damage) => {
    await using site = await Site.of(1);
    await prepare(site, way.kind, damage);
    const place = await placeFor(site, way);
    const holder = way.offline ? undefined : holderOf(place);
    const stops: unknown[] = [];
    void holder?.closed.then((stop) => stops.push(stop));
    await expectFailure(way, place);
    if (holder !== undefined) {
      await expect.poll(() => stops, patiently).toMatchObject([{ reason: 'failed', error: refusal }]);
      await place.handle.close();
      await site.server?.close();
    }
    const reopened = await site.open(way.kind === 'store' ? 'store' : 'peer', { logger: false });
    expect(await exported(reopened)).toEqual(expect.arrayContaining(keys.slice(0, 150)));
  });

  if (way.offline || way.fixedConsistency) return;
  test('fails, but leaves the store open, if it is serializable', async () => {
    await using site = await Site.of(1);
    await prepare(site, way.kind, hide);
    const place = { ...(await placeFor(site, way)), ...local };
    const stops: unknown[] = [];
    void holderOf(place).closed.then((stop) => stops.push(stop));
    await expectFailure(way, place);
    await place.handle.put('still', 'writable');
    expect(await exported(place.handle)).toEqual(others);
    expect(stops).toEqual([]);
  });
});

test('a failed backup does not displace the one that a schedule keeps', async () => {
  await using site = await Site.of(1);
  const way = ways['a schedule']!;
  await prepare(site, way.kind);
  const intact = await placeFor(site, way);
  await way.take(intact);
  await intact.handle.close();
  const before = filesIn(intact.folder);
  expect(before).toHaveLength(1);
  await withLevel(site, hide);
  await expect(way.take(await placeFor(site, way))).rejects.toMatchObject(refusal);
  expect(filesIn(intact.folder)).toEqual(before);
});

// The stop writes no checkpoint, so the next start replays these writes on the damaged store.
test.each(['store', 'peer'] as const)('a stopped %s refuses calls, and reopens with its last writes', async (kind) => {
  await using site = await Site.of(1);
  await prepare(site, kind, (level) => level.clear({ gte: stored(keys[150]!), lte: stored(keys[152]!) }));
  let kv = await site.open(kind, { logger: false });
  await Promise.all([kv.put(keys[151]!, 'again'), kv.delete(keys[152]!), kv.delete(keys[0]!)]);
  const before = await kv.range({ all: true });
  for (const consistency of ['linearizable', 'lease'] as const) {
    await expect(kv.backup(new WritableStream(), { consistency })).rejects.toMatchObject(refusal);
    await expect(kv.get(hidden, local)).rejects.toMatchObject(refusal);
    await expect(kv.put(hidden, 'new')).rejects.toMatchObject(refusal);
    await kv.close();
    kv = await site.open(kind, { logger: false });
    expect((await kv.range({ all: true })).entries).toEqual(before.entries);
  }
});

test.each([false, true])('an only shared peer stays stopped until its host ends, with thread: %s', async (thread) => {
  await using site = await Site.of(1);
  await prepare(site, 'peer', hide);
  const asAnotherProcess = (): Promise<Handle> => {
    Reflect.deleteProperty(globalThis, Symbol.for('coterie.shared-peers'));
    return site.open('shared host', { logger: false, thread });
  };
  const [host, worker] = [await asAnotherProcess(), await asAnotherProcess()];
  await expect(worker.backup(new WritableStream())).rejects.toMatchObject(refusal);
  // Longer than either process waits before a takeover.
  await sleep(1_000);
  // A reload starts the new process before it stops the old ones.
  const reloaded = await asAnotherProcess();
  for (const kv of [host, worker, reloaded]) {
    await expect(kv.get(hidden)).rejects.toMatchObject(refusal);
    // The refusal comes with the next dial, which can back off for 2 s.
    await expect(kv.put(hidden, 'new', { timeoutMs: 3_000 })).rejects.toMatchObject(refusal);
    await expect(kv.ready()).rejects.toMatchObject(refusal);
  }
  await worker.close();
  await host.close();
  await expect.poll(() => exported(reloaded), patiently).toEqual(others);
  await reloaded.put('again', 'writable');
});

// The start after a crash verifies more of the store, so the one after it must not count as a normal start.
test.each(['store', 'peer', 'thread', 'shared host'] as const)('a refused %s keeps the crash mark', async (kind) => {
  await using site = await Site.of(1);
  await prepare(site, kind);
  const { dataDir } = site.options(0);
  const table = fs.readdirSync(dataDir, { recursive: true, encoding: 'utf8' }).find((name) => name.endsWith('.ldb'));
  fs.truncateSync(`${dataDir}/${table}`, 1);
  fs.writeFileSync(`${dataDir}/HOLDER`, '');
  await expect(site.open(kind, { logger: false })).rejects.toMatchObject(refusal);
  expect(fs.readdirSync(dataDir)).toContain('HOLDER');
});

/** Writes the keys, and restarts the first member without one of them. */
async function withHiddenKey(site: Site, first: Peer, changes = {}): Promise<Peer> {
  await Promise.all(keys.map((key) => first.put(key, 'v')));
  await first.compact((await first.put('last', '')).revision, { physical: true });
  await first.close();
  await withLevel(site, hide);
  const peer = await site.other(0, changes);
  await peer.ready();
  return peer;
}

/** Starts all members. The first lacks a key. */
async function damagedCluster(site: Site): Promise<[Peer, ...Peer[]]> {
  const [first, ...rest] = await Promise.all(site.names.map((_, at) => site.other(at)));
  return [await withHiddenKey(site, first!), ...rest];
}

function placeOf(site: Site, peer: Peer): Place {
  return { site, handle: peer as unknown as Handle, folder: fs.mkdtempSync(`${site.dir}/backups-`) };
}

/** From now on, the member refuses the hidden key or has it. In the end, its backup is complete. */
async function expectRebuild(site: Site, peer: Peer): Promise<void> {
  const read = (): Promise<unknown> =>
    peer.get(hidden, local).then(
      (entry) => entry?.value ?? 'missing',
      (error: unknown) => (error as { code?: string }).code,
    );
  const answers = new Set<unknown>();
  await expect.poll(async () => answers.add(await read()), patiently).toContain('v');
  expect(['ERR_CORRUPT', 'v']).toEqual(expect.arrayContaining([...answers]));
  await peer.ready();
  expect(await ordersIn(await toStream(placeOf(site, peer)))).toEqual(keys);
}

/** Restarts a member that waits for a copy, and then reads its store as the manual describes. */
async function rescued(site: Site, peer: Peer, changes = {}): Promise<string[]> {
  await expect.poll(() => peer.status().rebuild?.attempts, patiently).toBeGreaterThan(0);
  await peer.close();
  const restarted = await site.other(0, changes);
  await expect(restarted.get(hidden, local)).rejects.toMatchObject(refusal);
  await restarted.close();
  const dataDir = `${site.dir}/rescue`;
  fs.cpSync(site.options(0).dataDir, dataDir, { recursive: true });
  fs.rmSync(`${dataDir}/REBUILD`);
  await using copy = await openPeer({
    name: peer.name,
    dataDir,
    transport: new MemoryNetwork().transport(),
    advertise: 'memory://rescue',
    cluster: { id: 'handles', join: ['memory://rescue'] },
    logger: false,
  });
  return await exported(copy);
}

describe('a member whose backup misses a key', () => {
  test.each(['a peer', 'a schedule', 'the etcd gateway', 'the console', 'the command with a URL'])(
    'rebuilds, if the backup is taken through %s',
    async (name) => {
      await using site = await Site.of(3);
      const [peer, ...rest] = await damagedCluster(site);
      await peer.transferLeadership({ to: peer.name });
      await expectFailure(ways[name]!, placeOf(site, peer));
      await expectRebuild(site, peer);
      for (const other of rest) expect(await exported(other)).toEqual(keys);
    },
  );

  test.each([2, 3])('rebuilds although the quorum needs it, in a cluster of %i', async (size) => {
    await using site = await Site.of(size);
    const [peer, , third] = await damagedCluster(site);
    await third?.close();
    await expectFailure(ways['a peer']!, placeOf(site, peer));
    await expectRebuild(site, peer);
  });

  test.each([0, 2])('keeps serving if the backup is serializable, with %i of 3 members down', async (down) => {
    await using site = await Site.of(3);
    const [peer, ...rest] = await damagedCluster(site);
    for (const other of rest.slice(0, down)) await other.close();
    for (let attempt = 0; attempt < 2; attempt++) {
      await expect(peer.backup(new WritableStream(), local)).rejects.toThrow('the backup found the store damaged');
      expect(await exported(peer)).toEqual(others);
    }
  });

  test('keeps serving without a quorum, when the console and the gateway send its own copy', async () => {
    await using site = await Site.of(3);
    const [peer, ...rest] = await damagedCluster(site);
    for (const other of rest) await other.close();
    await expect.poll(() => peer.status().state, patiently).not.toBe('ready');
    for (const name of ['the console', 'the etcd gateway']) {
      await expectFailure(ways[name]!, placeOf(site, peer));
      expect(await exported(peer)).toEqual(others);
    }
  });

  test('keeps its store if the others are lost during the backup, and rebuilds when one returns', async () => {
    await using site = await Site.of(3);
    const [peer, ...rest] = await damagedCluster(site);
    const write = async (): Promise<void> => {
      await Promise.all(rest.map((other) => other.close()));
    };
    await expect(peer.backup(new WritableStream({ write }))).rejects.toMatchObject(refusal);
    expect(await rescued(site, peer)).toEqual(others);
    const [restarted] = await Promise.all([site.other(0), site.other(1)]);
    await expectRebuild(site, restarted);
  });

  test.each(['up', 'down'])('rebuilds from a learner that is %s, if it is the only voter', async (state) => {
    await using site = await Site.of(2);
    const url = site.peers[site.names[0]!]!;
    const alone = { cluster: { peers: { [site.names[0]!]: url } } };
    const joining = { learner: true, cluster: { peers: undefined, join: [url] } };
    const first = await site.other(0, alone);
    const learner = await site.other(1, joining);
    await learner.ready();
    let peer = await withHiddenKey(site, first, alone);
    await learner.get(hidden);
    if (state === 'down') await learner.close();
    await expectFailure(ways['a peer']!, placeOf(site, peer));
    if (state === 'down') {
      expect(await rescued(site, peer, alone)).toEqual(others);
      [peer] = await Promise.all([site.other(0, alone), site.other(1, joining)]);
    }
    await expectRebuild(site, peer);
  });
});
