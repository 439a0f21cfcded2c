import { once } from 'node:events';
import fs from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Readable } from 'node:stream';
import { buffer } from 'node:stream/consumers';
import { streamBackup } from '@coterie/client';
import { readBackup } from '@coterie/mvcc';
import { ClassicLevel } from 'classic-level';
import { describe, expect, onTestFinished, test } from 'vitest';
import { run } from '../../../cli/test/command.js';
import { scheduleBackups } from '../../src/backups.js';
import { createConsole } from '../../src/console.js';
import { serveEtcd } from '../../src/etcd.js';
import type { Peer } from '../../src/index.js';
import { secret, Site, type Handle, type Kind } from './handles.js';

/** Every way to take a backup, on stores whose records all pass their own checksums but are not the right ones. */

const keys = Array.from({ length: 300 }, (_, at) => `orders/${String(at).padStart(3, '0')}`);
const deleted = 'orders/deleted';
const stored = (key: string): string => `k${key}`;

type Level = ClassicLevel<string, Buffer>;
/** @param earlier the stored records before the last writes */
type Damage = (level: Level, earlier: ReadonlyMap<string, Buffer>) => Promise<void>;

const revived =
  (key: string): Damage =>
  (level, earlier) =>
    level.put(stored(key), earlier.get(stored(key))!);

const damages: Readonly<Record<string, Damage>> = {
  'one record is hidden': (level) => level.del(stored(keys[150]!)),
  'the rest of the range is hidden': (level) => level.clear({ gte: stored(keys[200]!), lte: stored(keys.at(-1)!) }),
  'an older version is visible': revived(keys[0]!),
  'a deleted key is visible': revived(deleted),
};

async function withLevel<T>(site: Site, use: (level: Level) => Promise<T>): Promise<T> {
  const level: Level = new ClassicLevel(`${site.options(0).dataDir}/store/store-1/kv`, { valueEncoding: 'buffer' });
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
}

async function toStream({ handle, folder }: Place): Promise<Uint8Array> {
  await handle.backup(fs.createWriteStream(`${folder}/backup`));
  return fs.readFileSync(`${folder}/backup`);
}

function command(kind: Kind, flags: (site: Site) => readonly string[]): Way {
  const take = async ({ site, folder }: Place): Promise<Uint8Array> => {
    const env = { COTERIE_CLUSTER: 'handles', COTERIE_SECRET: secret };
    const { code, err } = await run(env, ['backup', `${folder}/backup`, ...flags(site)]);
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

function throughClient({ handle }: Place): Promise<Uint8Array> {
  const { signal } = new AbortController();
  return buffer(streamBackup(handle, { consistency: 'linearizable', signal }));
}

const ways: Readonly<Record<string, Way>> = {
  'a store': { kind: 'store', take: toStream },
  'a peer': { kind: 'peer', take: toStream },
  'an engine thread': { kind: 'thread', take: toStream },
  'a shared host': { kind: 'shared host', take: toStream },
  'a shared worker': { kind: 'shared worker', take: toStream },
  'a client': { kind: 'client', take: throughClient },
  'a schedule': { kind: 'peer', take: scheduled, ownsFiles: true },
  'the etcd gateway': { kind: 'peer', take: fromGateway, failure: /"error"/ },
  // The status was sent with the first bytes, so the download breaks off.
  'the console': { kind: 'peer', take: fromConsole, failure: /terminated/ },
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

/** The store or the member that has the data. A shared peer opens a new one after a failure. */
const holderOf = ({ site, handle }: Place): Pick<Peer, 'closed'> => site.server ?? handle.peer ?? handle;

describe.each(Object.entries(ways))('a backup through %s', (_name, way) => {
  test('has all keys of an intact store', async () => {
    await using site = await Site.of(1);
    await prepare(site, way.kind);
    expect(await ordersIn(await way.take(await placeFor(site, way)))).toEqual(keys);
  });

  test.each(Object.entries(damages))('fails, but leaves the store open for an export, if %s', async (_what, damage) => {
    await using site = await Site.of(1);
    await prepare(site, way.kind, damage);
    const place = await placeFor(site, way);
    if (way.ownsFiles) fs.writeFileSync(`${place.folder}/backup`, 'an earlier backup');
    const before = filesIn(place.folder);
    const stops: unknown[] = [];
    if (!way.offline) void holderOf(place).closed.then((stop) => stops.push(stop));
    const outcome = await way.take(place).then(
      () => 'success',
      (error: unknown) => `${(error as { code?: string }).code} ${String(error)}`,
    );
    expect(outcome).toMatch(way.failure ?? /ERR_CORRUPT/);
    if (!way.offline) expect((await place.handle.get(keys[1]!))?.value).toHaveLength(1_000);
    expect(stops).toEqual([]);
    if (way.ownsFiles) expect(filesIn(place.folder)).toEqual(before);
    else
      for (const [, partial] of filesIn(place.folder))
        await expect(ordersIn(Buffer.from(partial, 'latin1'))).rejects.toThrow('truncated');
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
  await withLevel(site, (level) => level.del(stored(keys[150]!)));
  await expect(way.take(await placeFor(site, way))).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  expect(filesIn(intact.folder)).toEqual(before);
});

test.each([0, 2])('a member whose backup misses a key keeps the others, with %i of 3 members down', async (down) => {
  await using site = await Site.of(3);
  const [first, ...others] = await Promise.all([site.other(0), site.other(1), site.other(2)]);
  await Promise.all(keys.map((key) => first.put(key, 'v')));
  await first.compact((await first.put('last', '')).revision, { physical: true });
  await first.close();
  await withLevel(site, (level) => level.del(stored(keys[150]!)));
  const peer = await site.other(0);
  await peer.ready();
  for (const other of others.slice(0, down)) await other.close();
  const consistency = 'serializable';
  for (let attempt = 0; attempt < 2; attempt++) {
    await expect(peer.backup(new WritableStream(), { consistency })).rejects.toThrow(
      'the backup found the store damaged',
    );
    expect((await peer.range({ prefix: 'orders/' }, { consistency })).entries).toHaveLength(keys.length - 1);
  }
});
