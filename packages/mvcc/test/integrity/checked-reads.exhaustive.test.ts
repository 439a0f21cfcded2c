import { createHash } from 'node:crypto';
import fs from 'node:fs';
import path from 'node:path';
import { ClassicLevel } from 'classic-level';
import { describe, expect, test } from 'vitest';
import { DataDir } from '../../src/data-dir/data-dir.js';
import { diskPorts, memoryPorts, type DataDirPorts } from '../../src/data-dir/data-dir-ports.js';
import { crc32c, InlineWalRunner } from '@coterie/wal';
import { MemoryDisk } from '@coterie/wal/testing';
import { verifyStore } from '../../src/integrity/scrub.js';
import { cmp, op, resolveKvLimits, systemScheduler } from '@coterie/kv';
import { resolveStoreLimits } from '../../src/local/local-limits.js';
import { LocalStore } from '../../src/local/local-store.js';
import { StoreEngine } from '../../src/local/store-engine.js';
import { SystemClock, systemRandom, systemWall } from '@coterie/system';
import { type Store, tableBlocks } from '@coterie/store';
import { ModelOrderedStores } from '@coterie/store/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

/**
 * Flips a bit for every path on which a stored record is read from disk: in a model of LevelDB, and in the files of
 * LevelDB itself, which does not verify block checksums when it reads.
 */

const fresh = temporaryPaths();
const silent = { debug: () => undefined, info: () => undefined, warn: () => undefined, error: () => undefined };
const storeLimits = { segmentBytes: 4096, recentBytes: 1, cacheBytes: 1 };
const rounds = 4;
const keys = ['key-1', 'key-2', 'key-3', 'key-4', 'key-5'];
const victim = 'key-3';
/**
 * Where the damage is: in the newest record on disk, or in an earlier version in the history. A flip in LevelDB's
 * sequence number hides the record, which only a comparison of content sums detects.
 */
type Place = 'value' | 'head' | 'key' | 'sequence' | 'history';

/** Long and random enough that LevelDB does not compress the block, so a flip hits the intended byte. */
function valueOf(key: string, round: number): string {
  const parts = Array.from({ length: 8 }, (_, at) => createHash('sha512').update(`${key} ${round} ${at}`));
  return parts.map((part) => part.digest('base64')).join('');
}

/** A closed directory with several versions of `keys`, all on disk. */
interface Bed {
  readonly ports: DataDirPorts;
  flip(place: Place): Promise<void>;
}

async function open(ports: DataDirPorts): Promise<LocalStore> {
  const clock = new SystemClock();
  const limits = resolveStoreLimits({});
  const engine = await StoreEngine.open({
    dir: new DataDir(ports),
    clock,
    wall: systemWall,
    turns: systemScheduler,
    random: systemRandom,
    limits: limits.kv,
    log: limits.log,
    history: limits.history,
    durability: 'os' as const,
    requestTimeoutMs: 5000,
    closeTimeoutMs: 5000,
    logger: silent,
  });
  const keepAlive = (on: boolean): void => (on ? clock.ref() : clock.unref());
  return new LocalStore({
    engine,
    limits: resolveKvLimits(limits.kv),
    logger: silent,
    keepAlive,
    closeTimeoutMs: 5000,
  });
}

async function fill(ports: DataDirPorts): Promise<void> {
  const store = await open(ports);
  for (let round = 0; round < rounds; round++) for (const key of keys) await store.put(key, valueOf(key, round));
  await store.close();
}

async function modelBed(): Promise<Bed> {
  const later = (_ms: number, fn: () => void): void => systemScheduler.defer(fn);
  const disk = new MemoryDisk({ random: systemRandom, schedule: later });
  const ordered = new ModelOrderedStores((fn) => systemScheduler.defer(fn));
  const newRunner = (): InlineWalRunner => new InlineWalRunner({ fs: disk.files, schedule: later });
  const { files, background } = disk;
  const ports = { ...memoryPorts(), files, background, ordered, newRunner, storeLimits };
  await fill(ports);
  const bits: Readonly<Record<Exclude<Place, 'history' | 'key' | 'sequence'>, number>> = {
    value: 8 * 60,
    head: 8 * 20,
  };
  const flip = async (place: Place): Promise<void> => {
    if (place === 'history') {
      const found = flipIn(
        disk.paths.filter((one) => one.endsWith('.history')),
        (one) => disk.files.readFile(one),
        (one, at) => disk.flipBit(one, at * 8),
      );
      expect(found).toBeGreaterThan(0);
      return;
    }
    const kv = `memory/store/store-1/kv`;
    if (place !== 'key' && place !== 'sequence') {
      expect(ordered.flipBit(kv, `k${victim}`, bits[place])).toBe(true);
      return;
    }
    const store = await ordered.open(kv);
    const record = store.getSync(`k${victim}`, undefined)!;
    const batch = store.batch();
    batch.delete(`k${victim}`);
    if (place === 'key') batch.put('kkey-;', record);
    await new Promise<unknown>((done) => batch.write({ sync: true }, done));
    await new Promise<unknown>((done) => store.close(done));
  };
  return { ports, flip };
}

/** Flips a bit in every stored copy of the victim's first value. @returns the number of copies */
function flipIn(
  paths: readonly string[],
  read: (path: string) => Uint8Array,
  flip: (path: string, at: number) => void,
  value = valueOf(victim, 0),
  offset = 50,
): number {
  let found = 0;
  for (const one of paths) {
    const bytes = Buffer.from(read(one));
    for (let at = bytes.indexOf(value); at >= 0; at = bytes.indexOf(value, at + 1), found++) flip(one, at + offset);
  }
  return found;
}

let template: Promise<string> | undefined;

function realPorts(dir: string): DataDirPorts {
  const schedule = (_ms: number, fn: () => void): void => systemScheduler.defer(fn);
  const ports = diskPorts(dir, undefined);
  return {
    ...ports,
    storeLimits,
    newRunner: () => new InlineWalRunner({ fs: ports.files, schedule }),
    segmentBytes: 1 << 17,
  };
}

async function makeTemplate(): Promise<string> {
  const dir = fresh();
  await fill(realPorts(dir));
  // What the log of LevelDB holds goes into a table when it is opened.
  const level = new ClassicLevel(path.join(dir, 'store', 'store-1', 'kv'));
  await level.open();
  await level.close();
  return dir;
}

/**
 * Repairs the checksum of the table block that contains this byte. The checks at startup then pass, as they would for
 * damage that occurs later, and only the record's own checksum can detect it.
 */
function sealBlock(bytes: Buffer, at: number): void {
  const block = tableBlocks(bytes).find(({ offset, size }) => offset <= at && at < offset + size)!;
  const end = block.offset + block.size + 1;
  const sum = crc32c(bytes, 0, block.offset, end);
  bytes.writeUInt32LE((((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0, end);
}

async function realBed(): Promise<Bed> {
  const dir = fresh();
  fs.cpSync(await (template ??= makeTemplate()), dir, { recursive: true });
  const flip = (place: Place): Promise<void> => {
    const folder = path.join(dir, 'store', 'store-1', place === 'history' ? '' : 'kv');
    const ending = place === 'history' ? '.history' : '.ldb';
    // In a table: the stored key, 8 bytes of LevelDB's own, the head of 36 bytes, the value.
    const offset = { value: 40, head: -16, key: -36 - 8 - 1, sequence: -36 - 2, history: 50 }[place];
    const found = flipIn(
      fs
        .readdirSync(folder)
        .filter((name) => name.endsWith(ending))
        .map((name) => path.join(folder, name)),
      (one) => fs.readFileSync(one),
      (one, at) => {
        const bytes = fs.readFileSync(one);
        bytes[at]! ^= 8;
        if (place !== 'history') sealBlock(bytes, at);
        fs.writeFileSync(one, bytes);
      },
      valueOf(victim, place === 'history' ? 0 : rounds - 1),
      offset,
    );
    expect(found).toBeGreaterThan(0);
    return Promise.resolve();
  };
  return { ports: realPorts(dir), flip };
}

async function allOf<T>(items: AsyncIterable<T>): Promise<T[]> {
  const all: T[] = [];
  for await (const item of items) all.push(item);
  return all;
}

/** The revision at which all keys have their first version. */
const firstRound = async (store: LocalStore): Promise<number> =>
  (await store.get('key-5'))!.modRevision - (rounds - 1) * keys.length;

async function watched(store: LocalStore): Promise<unknown> {
  const fromRevision = (await firstRound(store)) - keys.length + 1;
  const seen: unknown[] = [];
  for await (const { events } of store.watch({ prefix: 'key-' }, { fromRevision })) {
    for (const event of events) if (event.type === 'put') seen.push(event.entry.value);
    if (seen.length >= rounds * keys.length) break;
  }
  return seen;
}

const newest = keys.map((key) => valueOf(key, rounds - 1));
const values = (entries: readonly { readonly value: string }[]): string[] => entries.map(({ value }) => value);

/** Public calls, and their results on an undamaged store. */
const calls: Readonly<Record<string, readonly [(store: LocalStore) => Promise<unknown>, unknown, readonly Place[]]>> = {
  get: [async (store) => (await store.get(victim))?.value, newest[2], ['value', 'head']],
  'a range': [
    async (store) => values((await store.range({ prefix: 'key-' })).entries),
    newest,
    ['value', 'head', 'key'],
  ],
  iterate: [async (store) => values(await allOf(store.iterate({ all: true }))), newest, ['value', 'head', 'key']],
  'a txn that reads the key': [
    async (store) => (await store.txn({ success: [op.get(victim)] })).results[0]?.value,
    newest[2],
    ['value', 'head'],
  ],
  'a txn that compares the key': [
    async (store) => (await store.txn({ compare: [cmp.value(victim, '==', newest[2]!)] })).succeeded,
    true,
    ['value', 'head'],
  ],
  'a txn that reads a range': [
    async (store) => values((await store.txn({ success: [op.range({ prefix: 'key-' })] })).results[0]!.entries),
    newest,
    ['value', 'head', 'key'],
  ],
  'get at an old revision': [
    async (store) => (await store.get(victim, { revision: await firstRound(store) }))?.value,
    valueOf(victim, 0),
    ['history'],
  ],
  'a range at an old revision': [
    async (store) => values((await store.range({ prefix: 'key-' }, { revision: await firstRound(store) })).entries),
    keys.map((key) => valueOf(key, 0)),
    ['history'],
  ],
  'a watch from an old revision': [
    watched,
    Array.from({ length: rounds }, (_, round) => keys.map((key) => valueOf(key, round))).flat(),
    ['history'],
  ],
  backup: [
    async (store) => {
      let bytes = 0;
      const to = new WritableStream<Uint8Array>({ write: (chunk) => void (bytes += chunk.length) });
      await store.backup(to);
      return bytes > 500;
    },
    true,
    ['value', 'head', 'key', 'sequence'],
  ],
};

/** Internal operations, which use the store without a `Kv`. */
const works: Readonly<Record<string, readonly [(store: Store) => Promise<unknown>, readonly Place[]]>> = {
  'the export of a snapshot': [(store) => store.openSnapshot(), ['value', 'head', 'key', 'sequence', 'history']],
  scrub: [(store) => verifyStore(store), ['value', 'head', 'key', 'sequence', 'history']],
  'computing the content hash': [(store) => store.contentHash(), ['value', 'head', 'key']],
};

describe.each([
  ['with a model of LevelDB', modelBed],
  ['with real LevelDB files', realBed],
] as const)('%s', (_where, makeBed) => {
  test.each(Object.entries(calls))(
    '%s fails with ERR_CORRUPT on a flipped bit, and stops the store',
    async (_name, [call, sound, places]) => {
      const untouched = await open((await makeBed()).ports);
      expect(await call(untouched)).toEqual(sound);
      await untouched.close();
      for (const place of places) {
        const bed = await makeBed();
        await bed.flip(place);
        const store = await open(bed.ports);
        await expect(call(store), place).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
        expect(await store.closed, place).toMatchObject({ reason: 'failed', error: { code: 'ERR_CORRUPT' } });
        await store.close();
      }
    },
  );

  test('if several keys are read at once and one is damaged, only its read fails', async () => {
    const bed = await makeBed();
    await bed.flip('value');
    const store = await new DataDir(bed.ports).openStore(0);
    const read = await Promise.allSettled(keys.map((key) => store.get(key)));
    expect(read.map(({ status }) => status)).toEqual(keys.map((key) => (key === victim ? 'rejected' : 'fulfilled')));
    await store.close();
  });

  test.each(Object.entries(works))('%s fails with ERR_CORRUPT on a flipped bit', async (_name, [work, places]) => {
    for (const place of ['nowhere', ...places] as const) {
      const bed = await makeBed();
      if (place !== 'nowhere') await bed.flip(place);
      const store = await new DataDir(bed.ports).openStore(0);
      if (place === 'nowhere') await work(store);
      else await expect(work(store), place).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
      await store.close();
    }
  });
});
