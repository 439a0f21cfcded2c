import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { ClassicLevel } from 'classic-level';
import { TimeSlice } from '@coterie/system';
import { describe, expect, onTestFinished, test, vi } from 'vitest';
import { completion } from '../src/completion.js';
import { getValues, nextPage } from '../src/images/spill.js';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { levelVersion } from '../src/level/files/check-level-files.js';
import { ManifestTail } from '../src/level/guard/manifest-tail.js';
import { hasSingleVersions } from '../src/level/guard/single-versions.js';
import { TableCopies } from '../src/level/guard/table-copies.js';
import { TableFile } from '../src/level/guard/table-file.js';
import { TableGuard } from '../src/level/guard/table-guard.js';
import { filterHash } from '../src/level/guard/table-map.js';
import type { OrderedStore } from '../src/ordered/ordered-store.js';
import { bytes, text } from './fixture.js';

const fresh = temporaryPaths();
const corrupt = { code: 'ERR_CORRUPT' };
const eventually = (check: () => unknown): Promise<unknown> => vi.waitFor(check, { timeout: 30_000 });

type Changes = Readonly<Record<string, string | undefined>>;

const closed = (store: OrderedStore): Promise<undefined> => completion<undefined>((done) => store.close(done));
const numbersOf = (directory: string, pattern: RegExp): number[] =>
  fs
    .readdirSync(directory)
    .flatMap((name) => pattern.exec(name)?.[1] ?? [])
    .map(Number)
    .sort((a, b) => a - b);
const pins = (directory: string): number[] => numbersOf(directory, /^pinned-(\d+)$/);
const tables = (directory: string): number[] => numbersOf(directory, /^(\d+)\.ldb$/);
const tablePath = (directory: string, number: number): string => join(directory, `${number}.ldb`.padStart(10, '0'));

async function open(
  directory: string,
  sizes: { writeBufferBytes?: number; tableCopyBytes?: number } = {},
): Promise<OrderedStore> {
  const store = await classicOrderedStores.open(directory, sizes.writeBufferBytes, undefined, sizes.tableCopyBytes);
  onTestFinished(() => closed(store));
  return store;
}

function write(store: OrderedStore, changes: Changes): Promise<unknown> {
  const batch = store.batch();
  for (const [key, value] of Object.entries(changes)) {
    if (value === undefined) batch.delete(key);
    else batch.put(key, bytes(value));
  }
  return completion((done) => batch.write({ sync: false }, done));
}

/** A closed store with a table for each list of batches. */
async function withTables(...lists: (readonly Changes[])[]): Promise<string> {
  const directory = fresh();
  // Each opening turns LevelDB's log into a table.
  for (const batches of [...lists, []]) {
    const store = await open(directory);
    for (const changes of batches) await write(store, changes);
    await closed(store);
  }
  return directory;
}

/** Flips bits of the newest table, at an offset from the first occurrence of a text. @returns the table's number */
function flip(directory: string, near: string, offset: number, bits = 1): number {
  const number = tables(directory).at(-1)!;
  const content = fs.readFileSync(tablePath(directory, number));
  expect(content.includes(near)).toBe(true);
  const at = content.indexOf(near) + offset;
  const file = fs.openSync(tablePath(directory, number), 'r+');
  fs.writeSync(file, Uint8Array.of(content[at]! ^ bits), 0, 1, at);
  fs.closeSync(file);
  return number;
}

/** Writes around all keys until LevelDB has deleted a table. */
async function compactAway(store: OrderedStore, directory: string, number: number): Promise<void> {
  await eventually(async () => {
    await write(store, { a: 'p'.repeat(1_100_000), z: '' });
    expect(tables(directory)).not.toContain(number);
  });
}

function refuse(call: 'linkSync' | 'unlinkSync', code: string): () => void {
  const spy = vi.spyOn(fs, call).mockImplementation(() => {
    throw Object.assign(new Error(code), { code, errno: -1, syscall: call });
  });
  const restore = (): void => {
    spy.mockRestore();
    syncBuiltinESMExports();
  };
  syncBuiltinESMExports();
  onTestFinished(restore);
  return restore;
}

/** Delays the next verification of consumed tables. @returns a function that lets it run */
function holdSweep(): () => void {
  let resume = (): void => undefined;
  const held = new Promise<void>((resolve) => (resume = resolve));
  const spy = vi.spyOn(TimeSlice.prototype, 'rest').mockReturnValueOnce(held);
  const release = (): void => {
    spy.mockRestore();
    resume();
  };
  onTestFinished(release);
  return release;
}

const deleted = (): Promise<string> => withTables([{ mallory: 'admin' }], [{ mallory: undefined }]);

describe.each([0, 1_000_000])('with %i bytes for copies, a read refuses', (tableCopyBytes) => {
  test('a key whose delete is hidden', async () => {
    const directory = await deleted();
    const store = await open(directory, { tableCopyBytes });
    expect(store.getSync('mallory', undefined)).toBeUndefined();
    flip(directory, 'mallory', 6);
    expect(() => store.getSync('mallory', undefined)).toThrow(expect.objectContaining(corrupt));
    await expect(getValues(store, ['mallory'])).rejects.toMatchObject(corrupt);
  });

  test.each([0, 1, 2])('a batch with such a key at position %i', async (position) => {
    const directory = await deleted();
    const store = await open(directory, { tableCopyBytes });
    flip(directory, 'mallory', 6);
    await expect(getValues(store, ['a', 'z'].toSpliced(position, 0, 'mallory'))).rejects.toMatchObject(corrupt);
  });

  test('a key that a filter hides after it was verified', async () => {
    const directory = await withTables([{ key: 'value' }]);
    const store = await open(directory, { tableCopyBytes });
    expect(store.getSync('key', undefined)).toBeDefined();
    // The block's offset, count and trailer come before the filter's 8 bytes.
    for (let at = 0; at < 8; at++) flip(directory, 'value', 'value'.length + 13 + at, 0xff);
    await expect(getValues(store, ['key'])).rejects.toMatchObject(corrupt);
  });

  test('an older version from the same table, also after many gets', async () => {
    const directory = await withTables([{ key: 'old' }, { key: 'new' }]);
    const store = await open(directory, { tableCopyBytes });
    for (let count = 0; count < 90; count++) expect((await getValues(store, ['key'])).map(text)).toEqual(['new']);
    // The sequence number then lies in the future.
    flip(directory, 'new', -1);
    await expect(getValues(store, ['key'])).rejects.toMatchObject(corrupt);
  });

  test('an older version from a table that was written since the start', async () => {
    const directory = fresh();
    const store = await open(directory, { tableCopyBytes, writeBufferBytes: 100_000 });
    // The last write finds the buffer full.
    for (const changes of [{ key: 'old' }, { key: 'new' }, { z: 'p'.repeat(200_000) }, { z: '' }])
      await write(store, changes);
    await eventually(async () => {
      expect((await getValues(store, ['key'])).map(text)).toEqual(['new']);
      expect(pins(directory)).toHaveLength(1);
    });
    flip(directory, 'new', -1);
    await expect(getValues(store, ['key'])).rejects.toMatchObject(corrupt);
  });

  test.each([
    { reverse: false, lost: 'd-last', bits: 1 },
    { reverse: true, lost: 'b-first', bits: 2 },
  ])('a range that ends before $lost, many blocks after its last entry', async ({ reverse, lost, bits }) => {
    const deletes = Object.fromEntries(Array.from({ length: 2000 }, (_, n) => [`c${n}`, undefined]));
    const directory = await withTables([{ 'b-first': 'live', ...deletes, 'd-last': 'live' }]);
    const store = await open(directory, { tableCopyBytes });
    const range = { start: 'b', end: 'e', reverse, pageBytes: 1000 };
    expect(await nextPage(store.iterate(range))).toHaveLength(2);
    // The key then lies outside the range.
    flip(directory, lost, 0, bits);
    await expect(nextPage(store.iterate(range))).rejects.toMatchObject(corrupt);
  });

  test.each([0, 1, 2, 3, 4])('range %i of several that are verified together', async (damaged) => {
    const keys = Array.from({ length: 2_500 }, (_, n) => `k${1_000 + n}`);
    const directory = await withTables([Object.fromEntries(keys.map((key) => [key, `${key}!`.padEnd(600)]))]);
    const store = await open(directory, { tableCopyBytes });
    // They overlap, are out of order, and have more bytes than one piece.
    const ranges = [
      ['k3000', 'k3500', 'k3490'],
      ['k1000', 'k1900', 'k1001'],
      ['k1100', 'k1200', 'k1150'],
      ['k1800', 'k2700', 'k2690'],
      ['k2900', 'k2910', 'k2905'],
    ] as const;
    const pages = ranges.map(([start, end]) => ({ start, end, reverse: false, pageBytes: 1_000_000 }));
    flip(directory, `${ranges[damaged]![2]}!`, 0);
    const resume = holdSweep();
    const offered = vi.spyOn(TableGuard.prototype, 'verifyPage');
    onTestFinished(() => offered.mockRestore());
    const read = Promise.allSettled(pages.map((range) => nextPage(store.iterate(range))));
    await eventually(() => expect(offered).toHaveBeenCalledTimes(pages.length));
    resume();
    expect((await read)[damaged]).toMatchObject({ reason: corrupt });
  });

  test.each([
    { reverse: false, outside: 'k5' },
    { reverse: true, outside: 'j1' },
  ])('a range into which the delete of $outside has moved', async ({ reverse, outside }) => {
    const directory = await withTables([{ k1: 'live' }], [{ [outside]: undefined }]);
    const store = await open(directory, { tableCopyBytes });
    if (reverse) flip(directory, outside, 0, 1);
    else flip(directory, outside, 1, 4);
    const cursor = store.iterate({ start: 'k0', end: 'k2', reverse, pageBytes: 1000 });
    await expect(nextPage(cursor)).rejects.toMatchObject(corrupt);
  });
});

test.for(['getSync', 'getMany', 'iterate'])(
  '%s refuses a key that a compaction of damage has dropped',
  async (read) => {
    const directory = await withTables([{ k1: 'live' }], [{ k0: undefined }]);
    const store = await open(directory);
    const number = flip(directory, 'k0', 1);
    // The guard hears nothing of the compaction before the read.
    const spy = vi.spyOn(ManifestTail.prototype, 'advance').mockReturnValue(false);
    await compactAway(store, directory, number).finally(() => spy.mockRestore());
    const reading = async (): Promise<unknown> => {
      if (read === 'getSync') return store.getSync('k1', undefined);
      if (read === 'getMany') return getValues(store, ['k1']);
      return nextPage(store.iterate({ start: 'k1', end: 'k2', reverse: false, pageBytes: 1000 }));
    };
    await expect(reading()).rejects.toMatchObject(corrupt);
  },
);

test('a range reads the keys around a large value again, but not that value', async () => {
  const directory = await withTables([{ k1: 'small', k2: 'v'.repeat(500_000) }]);
  const store = await open(directory);
  const page = () => nextPage(store.iterate({ start: 'k0', end: 'k2', reverse: false, pageBytes: 1000 }));
  expect(await page()).toHaveLength(1);
  flip(directory, 'vvvv', 250_000);
  expect(await page()).toHaveLength(1);
  flip(directory, 'k1', 1, 2);
  await expect(page()).rejects.toMatchObject(corrupt);
});

test('reads are verified when no descriptor is free', async () => {
  const store = await open(await deleted());
  const { openSync, closeSync } = fs;
  let free = 0;
  const spies = [
    vi.spyOn(fs, 'openSync').mockImplementation((...args) => {
      if (free === 0) throw Object.assign(new Error('EMFILE'), { code: 'EMFILE', errno: -24, syscall: 'open' });
      free--;
      return openSync(...args);
    }),
    vi.spyOn(fs, 'closeSync').mockImplementation((file) => {
      free++;
      closeSync(file);
    }),
  ];
  store.getSync('a', undefined);
  syncBuiltinESMExports();
  try {
    for (let count = 0; count < 3; count++) expect(await getValues(store, ['mallory'])).toEqual([undefined]);
  } finally {
    for (const spy of spies) spy.mockRestore();
    syncBuiltinESMExports();
  }
});

describe('damage that a compaction has copied', () => {
  test('fails a synchronous get before the consumed table is verified', async () => {
    const directory = await deleted();
    const store = await open(directory);
    holdSweep();
    await compactAway(store, directory, flip(directory, 'mallory', 6));
    expect(() => store.getSync('mallory', undefined)).toThrow(expect.objectContaining(corrupt));
  });

  test('is found at the end of a table of several megabytes', async () => {
    const padding = 'p'.repeat(1_100_000);
    const directory = await withTables([{ mallory: 'admin' }], [{ b: padding, c: padding, mallory: undefined }]);
    const store = await open(directory);
    const release = holdSweep();
    const number = flip(directory, 'mallory', 6);
    await compactAway(store, directory, number);
    release();
    await closed(store);
    expect(pins(directory)).toContain(number);
    await expect(open(directory)).rejects.toMatchObject(corrupt);
  });
});

describe('pins', () => {
  test('follow the live tables, and end with the store', async () => {
    const directory = await deleted();
    expect(pins(directory)).toEqual([]);
    const store = await open(directory);
    expect(pins(directory)).toEqual(tables(directory));
    await compactAway(store, directory, tables(directory)[0]!);
    await eventually(() => expect(pins(directory)).toEqual(tables(directory)));
    await closed(store);
    expect(pins(directory)).toEqual([]);
  });

  test('keep only the damaged table of a compaction, which fails each start until it is deleted', async () => {
    const directory = await deleted();
    const store = await open(directory);
    const number = flip(directory, 'mallory', 6);
    await eventually(() => expect(write(store, { a: 'p'.repeat(1_100_000), z: '' })).rejects.toMatchObject(corrupt));
    await expect(getValues(store, ['mallory'])).rejects.toMatchObject(corrupt);
    await closed(store);
    const message = expect.stringContaining(`pinned-${number}`);
    for (let start = 0; start < 2; start++)
      await expect(open(directory)).rejects.toMatchObject({ ...corrupt, message });
    expect(pins(directory)).toEqual([number]);
    fs.rmSync(join(directory, `pinned-${number}`));
    await closed(await open(directory));
    expect(pins(directory)).toEqual([]);
  });

  test('of a crashed and copied store are linked anew, or removed if a release without pins has compacted', async () => {
    const [directory, copy, rolledBack] = [await deleted(), fresh(), fresh()];
    await open(directory);
    for (const target of [copy, rolledBack])
      fs.cpSync(directory, target, { recursive: true, filter: (from) => !from.endsWith('LOCK') });
    const level = new ClassicLevel(rolledBack);
    await level.compactRange('a', 'z');
    await level.close();
    for (const target of [copy, rolledBack]) {
      expect(pins(target)).toHaveLength(2);
      const store = await open(target);
      expect(pins(target)).toEqual(tables(target));
      for (const number of pins(target)) expect(fs.statSync(tablePath(target, number)).nlink).toBe(2);
      await closed(store);
      expect(pins(target)).toEqual([]);
    }
  });

  test('are removed when LevelDB fails to open', async () => {
    const directory = await deleted();
    const spy = vi.spyOn(ClassicLevel.prototype, 'open').mockRejectedValue(new Error('no'));
    onTestFinished(() => spy.mockRestore());
    await expect(open(directory)).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    expect(pins(directory)).toEqual([]);
  });

  test('that are busy, as on Windows, are removed later', async () => {
    const directory = await deleted();
    const store = await open(directory);
    const allow = refuse('unlinkSync', 'EBUSY');
    const number = tables(directory)[0]!;
    await compactAway(store, directory, number);
    expect(await getValues(store, ['mallory'])).toEqual([undefined]);
    expect(pins(directory)).toContain(number);
    allow();
    await eventually(() => expect(pins(directory)).toEqual(tables(directory)));
  });

  test('are not needed to compact, or to verify reads', async () => {
    refuse('linkSync', 'EPERM');
    const [intact, damaged] = [await deleted(), await deleted()];
    const store = await open(intact);
    await compactAway(store, intact, tables(intact)[0]!);
    expect(await getValues(store, ['mallory'])).toEqual([undefined]);
    expect(pins(intact)).toEqual([]);
    const other = await open(damaged);
    flip(damaged, 'mallory', 6);
    await expect(getValues(other, ['mallory'])).rejects.toMatchObject(corrupt);
  });
});

test("the copies count in the store's memory", async () => {
  const store = await open(await deleted());
  store.getSync('a', undefined);
  const before = store.memoryBytes!();
  store.getSync('mallory', undefined);
  expect(store.memoryBytes!() - before).toBeGreaterThan(2000);
});

/** Of every length up to 300, with all byte values. */
const keyOf = (n: number): Buffer =>
  Buffer.from(Array.from({ length: 4 + (n % 300) }, (_, at) => Math.imul(n + 1, 2654435761 + 2e7 * at) >>> 24));

test.each([false, true])('the map of a table finds each key, with compression %s', async (compression) => {
  const directory = fresh();
  const keys = Array.from({ length: 3000 }, (_, n) => keyOf(n));
  const level = new ClassicLevel<Buffer, string>(directory, { keyEncoding: 'buffer', compression });
  await level.batch(keys.map((key, n) => ({ type: 'put', key, value: 'v'.repeat(n % 1000 === 0 ? 9000 : 50) })));
  await level.compactRange(Buffer.of(0), Buffer.of(0));
  await level.close();
  const [number, described] = [...(await levelVersion(directory))!.tables][0]!;
  const [deep, other, shallow] = [3, 3, 1].map((at) => new TableFile(directory, number, { ...described, level: at }));
  expect(deep!.verify(() => [{ first: 0, last: Infinity }], true)).toEqual([]);
  expect(await hasSingleVersions(deep!, new AbortController().signal)).toBe(true);

  const bytesMax = 1.5 * deep!.readMap().bytes;
  const copies = new TableCopies(bytesMax);
  const copied = [deep!, other!, shallow!].map((table) => {
    const map = copies.mapOf(table);
    const has = (key: string): boolean => map.mayHave(key, filterHash(key));
    expect(keys.filter((key) => !has(key.toString('latin1')))).toEqual([]);
    expect(keys.filter((key) => has(`${key.toString('latin1')}absent`)).length).toBeLessThan(100);
    expect(copies.bytes).toBeLessThanOrEqual(bytesMax);
    return [deep!, other!, shallow!].filter((each) => each.copy !== undefined);
  });
  expect(copied).toEqual([[deep], [deep], [shallow]]);
});
