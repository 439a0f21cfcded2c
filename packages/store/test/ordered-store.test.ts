import { pbkdf2 } from 'node:crypto';
import { closeSync, openSync, readdirSync, readFileSync, writeSync } from 'node:fs';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { SeededRandom } from '@coterie/raft/testing';
import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { completion } from '../src/completion.js';
import { tableBlocks } from '../src/level/files/level-table.js';
import { ModelOrderedStores } from '../src/ordered/model-ordered-store.js';
import type { OrderedCursor, OrderedEntry, OrderedStore, OrderedStores } from '../src/ordered/ordered-store.js';
import { bytes, text } from './fixture.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
const implementations: readonly (readonly [string, () => OrderedStores])[] = [
  ['LevelDB', () => classicOrderedStores],
  ['in-memory model', () => new ModelOrderedStores((fn) => setImmediate(fn))],
];

describe.each(implementations)('an ordered store: %s', (_, make) => {
  let stores: OrderedStores;
  let directory: string;
  let store: OrderedStore;

  beforeEach(async () => {
    stores = make();
    directory = fresh();
    store = await stores.open(directory);
  });
  afterEach(() => closed(store));

  test('stores the changes of a written batch, and none of a discarded batch', async () => {
    await put(store, { a: '1', b: '2' });
    const discarded = store.batch();
    discarded.put('a', bytes('x'));
    discarded.discard();
    const batch = store.batch();
    batch.delete('a');
    batch.put('c', bytes(''));
    expect(text(store.getSync('a', undefined))).toBe('1');
    await completion((done) => batch.write({ sync: true }, done));
    expect(await many(store, ['c', 'a', 'b'])).toEqual(['', undefined, '2']);
    expect(store.getSync('a', undefined)).toBeUndefined();
  });

  test('if a batch changes a key several times, the last change wins', async () => {
    const batch = store.batch();
    batch.put('a', bytes('1'));
    batch.delete('a');
    batch.put('a', bytes('2'));
    await completion((done) => batch.write({ sync: false }, done));
    expect(text(store.getSync('a', undefined))).toBe('2');
  });

  test('a batch can be filled over many event-loop iterations', async () => {
    const batch = store.batch();
    for (let at = 0; at < 50; at++) {
      batch.put(`k${at}`, bytes(String(at)));
      await new Promise((resolve) => setImmediate(resolve));
    }
    expect(store.getSync('k0', undefined)).toBeUndefined();
    await completion((done) => batch.write({ sync: true }, done));
    expect((await all(store.iterate({ start: 'k', end: 'l', reverse: false, pageBytes: 100 }))).length).toBe(50);
  });

  test('scans return keys in byte order, for all 256 byte values', async () => {
    const keys = Array.from({ length: 256 }, (_unused, code) => `x${String.fromCharCode(code)}`);
    await put(store, Object.fromEntries(keys.map((key) => [key, key])));
    const found = await all(store.iterate({ start: 'x', end: 'y', reverse: false, pageBytes: 64 }));
    expect(found.map(([key]) => key)).toEqual(keys);
    const back = await all(store.iterate({ start: 'x\u007f', end: 'x\u00f0', reverse: true, pageBytes: 64 }));
    expect(back.map(([key]) => key)).toEqual(keys.slice(0x7f, 0xf0).reverse());
  });

  test('getSync and getMany find keys of any length and any bytes', async () => {
    const random = new SeededRandom(5);
    const keys = Array.from({ length: 300 }, (_unused, at) =>
      String.fromCharCode(...Array.from({ length: at + 1 }, () => random.nextInt(256))),
    );
    await put(store, Object.fromEntries(keys.map((key, at) => [key, String(at)])));
    expect(keys.map((key) => text(store.getSync(key, undefined)))).toEqual(keys.map((_unused, at) => String(at)));
    expect(await many(store, keys)).toEqual(keys.map((_unused, at) => String(at)));
  });

  test('a range includes its start and excludes its end, and an empty or inverted one has no keys', async () => {
    await put(store, { a: '1', b: '2', c: '3' });
    const keys = async (start: string, end: string, reverse: boolean): Promise<string[]> =>
      (await all(store.iterate({ start, end, reverse, pageBytes: 1 }))).map(([key]) => key);
    expect(await keys('a', 'c', false)).toEqual(['a', 'b']);
    expect(await keys('a', 'c', true)).toEqual(['b', 'a']);
    expect(await keys('a\0', 'z', true)).toEqual(['c', 'b']);
    expect(await keys('b', 'b', false)).toEqual([]);
    expect(await keys('c', 'a', false)).toEqual([]);
  });

  test('a page holds no more records than were asked for', async () => {
    await put(store, { a: '1', b: '2', c: '3' });
    const cursor = store.iterate({ start: '', end: 'z', reverse: false, pageBytes: 1000, pageRecords: 2 });
    const sizes: number[] = [];
    do sizes.push((await completion<readonly OrderedEntry[]>((done) => cursor.next(done))).length);
    while (sizes.at(-1) !== 0);
    cursor.close();
    expect(sizes).toEqual([2, 1, 0]);
  });

  test.each([false, true])(
    'a scan fails at a damaged block instead of skipping its keys (reverse: %s)',
    async (reverse) => {
      const keys = Array.from({ length: 400 }, (_unused, at) => `k${String(at).padStart(3, '0')}`);
      await put(store, Object.fromEntries(keys.map((key) => [key, key.padEnd(100, '.')])));
      // With so much written before it, LevelDB closes with everything in a table.
      await put(store, { z: 'z'.repeat(5_000_000) });
      await closed(store);
      store = await stores.open(directory);
      damageBlock(stores, directory);
      const range = { start: 'k', end: 'l', reverse, pageBytes: 4_000 };
      const found: string[] = [];
      const cursor = store.iterate(range);
      const walk = async (): Promise<void> => {
        for (let next = await page(cursor); next.length > 0; next = await page(cursor))
          found.push(...next.map(([key]) => key));
      };
      await expect(walk()).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
      cursor.close();
      const sound = reverse ? [...keys].reverse() : keys;
      expect(found).toEqual(sound.slice(0, found.length));
      expect(found.length).toBeGreaterThan(0);
      // A page that is complete before it reaches the damage must succeed.
      const beside = store.iterate({ ...range, pageRecords: 5 });
      expect((await page(beside)).map(([key]) => key)).toEqual(sound.slice(0, 5));
      beside.close();
    },
  );

  test('getSync, getMany and iterate read from a snapshot, and writes are refused while it is held', async () => {
    await put(store, { a: '1', b: '2' });
    const snapshot = store.snapshot();
    await expect(put(store, { a: '8' })).rejects.toThrow(/no snapshot is held when a batch is written/);
    expect(text(store.getSync('b', snapshot))).toBe('2');
    expect(await many(store, ['a', 'b'], snapshot)).toEqual(['1', '2']);
    const found = await all(store.iterate({ start: '', end: 'z', reverse: false, pageBytes: 10, snapshot }));
    expect(found.map(([key, value]) => `${key}${text(value) ?? ''}`)).toEqual(['a1', 'b2']);
    snapshot.release();
    snapshot.release();
    await put(store, { a: '9' });
    expect(text(store.getSync('a', undefined))).toBe('9');
  });

  test('a cursor holds no snapshot between pages, so it sees later writes', async () => {
    await put(store, { a: '1', b: '2' });
    const cursor = store.iterate({ start: '', end: 'z', reverse: false, pageBytes: 1 });
    const first = await page(cursor);
    await put(store, { c: '3' });
    await put(store, { d: '4' });
    const rest = await all(cursor);
    expect([...first, ...rest].map(([key]) => key)).toEqual(['a', 'b', 'c', 'd']);
  });

  test('batch writes that are pending at close are completed', async () => {
    const writes = ['a', 'b', 'c'].map((key) => put(store, { [key]: '1' }, false));
    await Promise.all([...writes, closed(store)]);
    store = await stores.open(directory);
    expect(await many(store, ['a', 'b', 'c'])).toEqual(['1', '1', '1']);
  });

  test('keeps its data until it is destroyed, and cannot be opened twice at once', async () => {
    await put(store, { a: '1' });
    await expect(stores.open(directory)).rejects.toMatchObject({ code: 'ERR_DATA_DIR_IN_USE' });
    await closed(store);
    store = await stores.open(directory);
    expect(text(store.getSync('a', undefined))).toBe('1');
    await closed(store);
    await stores.destroy(directory);
    store = await stores.open(directory);
    expect(store.getSync('a', undefined)).toBeUndefined();
  });

  test('after close, every call throws or reports ERR_CLOSED', async () => {
    await put(store, { a: '1' });
    const batch = store.batch();
    await closed(store);
    const gone = { code: 'ERR_CLOSED' };
    expect(() => store.getSync('a', undefined)).toThrow(expect.objectContaining(gone));
    expect(() => store.batch()).toThrow(expect.objectContaining(gone));
    expect(() => store.snapshot()).toThrow(expect.objectContaining(gone));
    await expect(many(store, ['a'])).rejects.toMatchObject(gone);
    await expect(all(store.iterate({ start: '', end: 'z', reverse: false, pageBytes: 1 }))).rejects.toMatchObject(gone);
    batch.put('b', bytes('2'));
    await expect(completion((done) => batch.write({ sync: true }, done))).rejects.toMatchObject(gone);
  });

  test('callbacks are never called synchronously', async () => {
    let inside = true;
    const calls = [
      completion((done) => {
        store.getMany(['a'], undefined, (error, values) => {
          expect(inside).toBe(false);
          done(error, values);
        });
      }),
      completion((done) => {
        store.batch().write({ sync: false }, (error) => {
          expect(inside).toBe(false);
          done(error);
        });
      }),
    ];
    inside = false;
    await Promise.all(calls);
  });
});

test('a crash of the LevelDB model can lose any subset of unsynced batches, but no synced one', async () => {
  const outcomes = new Set<string>();
  for (let pattern = 0; pattern < 8; pattern++) {
    const stores = new ModelOrderedStores((fn) => setImmediate(fn));
    const store = await stores.open('/data');
    for (const key of ['a', 'b', 'c']) await put(store, { [key]: '1' }, false);
    await put(store, { kept: '1' }, true);
    let draw = 0;
    stores.crash(() => ((pattern >>> draw++) & 1) === 1);
    const again = await stores.open('/data');
    expect(text(again.getSync('kept', undefined))).toBe('1');
    outcomes.add(['a', 'b', 'c'].filter((key) => again.getSync(key, undefined) !== undefined).join(''));
  }
  expect(outcomes.size).toBe(8);
});

async function put(store: OrderedStore, records: Readonly<Record<string, string>>, sync = true): Promise<void> {
  const batch = store.batch();
  for (const [key, value] of Object.entries(records)) batch.put(key, bytes(value));
  await completion((done) => batch.write({ sync }, done));
}

async function many(
  store: OrderedStore,
  keys: readonly string[],
  snapshot?: ReturnType<OrderedStore['snapshot']>,
): Promise<(string | undefined)[]> {
  const values = await completion<readonly (Uint8Array | undefined)[]>((done) => {
    store.getMany(keys, snapshot, done);
  });
  return values.map(text);
}

function page(cursor: OrderedCursor): Promise<readonly OrderedEntry[]> {
  return completion((done) => cursor.next(done));
}

async function all(cursor: OrderedCursor): Promise<OrderedEntry[]> {
  const entries: OrderedEntry[] = [];
  for (let next = await page(cursor); next.length > 0; next = await page(cursor)) entries.push(...next);
  cursor.close();
  cursor.close();
  return entries;
}

/** Damages one block of a table in the middle of the keys that begin with k. */
function damageBlock(stores: OrderedStores, directory: string): void {
  if (stores instanceof ModelOrderedStores) {
    expect(stores.damageBlock(directory, 'k200', 20)).toBe(true);
    return;
  }
  const tables = readdirSync(directory).filter((name) => name.endsWith('.ldb'));
  expect(tables).toHaveLength(1);
  const path = join(directory, tables[0]!);
  const file = openSync(path, 'r+');
  // LevelDB sees this write, because it has mapped the table. Each block is followed by its compression type.
  const { offset, size } = tableBlocks(readFileSync(path))[5]!;
  writeSync(file, Uint8Array.of(7), 0, 1, offset + size);
  closeSync(file);
}

function closed(store: OrderedStore): Promise<void> {
  return completion((done) => store.close(done));
}

test('LevelDB: a read returns correct values without waiting for a busy thread pool', async () => {
  const store = await classicOrderedStores.open(fresh());
  await put(store, { a: '1', b: '2' });
  const finished: string[] = [];
  const snapshot = store.snapshot();
  // More jobs than the pool has threads: what is queued behind them waits for several of them.
  const jobs = Array.from({ length: 12 }, () =>
    promisify(pbkdf2)('secret', 'salt', 200_000, 64, 'sha512').then(() => finished.push('job')),
  );
  const reading = completion<readonly (Uint8Array | undefined)[]>((done) => {
    store.getMany(['b', 'none', 'a'], snapshot, done);
  }).then((values) => {
    finished.push('read');
    return values.map((value) => (value === undefined ? undefined : text(value)));
  });
  expect(await reading).toEqual(['2', undefined, '1']);
  await Promise.all(jobs);
  expect(finished.indexOf('read')).toBeLessThan(4);
  snapshot.release();
  await closed(store);
});

test('LevelDB: a small store that is overwritten repeatedly flushes its memtable early', async () => {
  const directory = fresh();
  const store = await classicOrderedStores.open(directory);
  const tables = (): number => readdirSync(directory).filter((name) => name.endsWith('.ldb')).length;
  const value = 'v'.repeat(100_000);
  for (let round = 0; round < 5; round++) {
    await put(store, Object.fromEntries(Array.from({ length: 10 }, (_, n) => [`k${n}`, value])));
  }
  await expect.poll(tables, { timeout: 20_000 }).toBeGreaterThan(0);
  expect(text(store.getSync('k9', undefined))).toBe(value);
  await closed(store);
});
