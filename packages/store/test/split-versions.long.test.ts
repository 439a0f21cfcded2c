import { setTimeout } from 'node:timers/promises';
import { ClassicLevel } from 'classic-level';
import { SeededRandom } from '@coterie/raft/testing';
import { afterEach, expect, test, vi } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { ClassicPage } from '../src/level/classic-page.js';
import { completion } from '../src/completion.js';
import { levelVersion } from '../src/level/files/check-level-files.js';
import { splitKeys } from '../src/level/split-versions.js';
import { compactionBytes, compactionSpaceOf, compactsOnOpen } from '../src/level/files/compaction-space.js';
import type { LevelVersion } from '../src/level/files/level-manifest.js';
import type { OrderedStore } from '../src/ordered/ordered-store.js';
import { everSplit } from './ever-split.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

afterEach(() => vi.restoreAllMocks());

const MB = 1_000_000;
const fresh = temporaryPaths();
const random = new SeededRandom(320);
const keys = Array.from({ length: 150 }, (_, at) => `k${String(at).padStart(4, '0')}`);

/** Writes `rounds` times 10 MB over the same keys, and calls `between` after each. */
async function overwrite(
  rounds: number,
  write: (changes: ReadonlyMap<string, Uint8Array>) => Promise<unknown>,
  between: () => Promise<unknown>,
): Promise<ReadonlyMap<string, number>> {
  const newest = new Map<string, number>();
  for (let round = 1; round <= rounds; round++) {
    const changes = new Map<string, Uint8Array>();
    for (let i = 0; i < 100; i++) {
      const key = random.pick(keys);
      newest.set(key, round);
      changes.set(key, new Uint8Array(100_000).fill(round));
    }
    await write(changes);
    await between();
  }
  return newest;
}

function expectNewest(store: OrderedStore, newest: ReadonlyMap<string, number>): void {
  for (const [key, round] of newest) expect([key, store.getSync(key, undefined)?.[0]]).toEqual([key, round]);
}

const parted = async (directory: string): Promise<readonly string[]> =>
  splitKeys((await levelVersion(directory))!).map(({ key }) => key);
const closed = (store: OrderedStore): Promise<unknown> => completion<undefined>((done) => store.close(done));

test.each(['get', 'page'])(
  'a %s read that stalls in LevelDB lets one batch be written, and blocks the next',
  async (kind) => {
    const store = await classicOrderedStores.open(fresh());
    let resume = (): void => undefined;
    const stalled = new Promise<never[]>((resolve) => (resume = () => resolve([])));
    vi.spyOn(ClassicLevel.prototype, 'getMany').mockReturnValue(stalled);
    vi.spyOn(ClassicPage.prototype, 'read').mockReturnValue(stalled);
    if (kind === 'get') store.getMany([], undefined, () => undefined);
    else store.iterate({ start: 'a', end: 'z', reverse: false, pageBytes: 1 }).next(() => undefined);
    const write = (value: number): Promise<unknown> => {
      const batch = store.batch();
      batch.put('key', Uint8Array.of(value));
      return completion<undefined>((done) => batch.write({ sync: false }, done));
    };
    await write(1);
    const second = write(2);
    await setTimeout(100);
    expect(store.getSync('key', undefined)?.[0]).toBe(1);
    resume();
    await second;
    expect(store.getSync('key', undefined)?.[0]).toBe(2);
    await closed(store);
  },
);

test('the large tables of release 0.2.0 are read correctly, before and after a compaction splits them', async () => {
  const directory = fresh();
  const newest = await withSnapshots(directory, 4, { maxFileSize: 600_000_000 });
  const largest = async (): Promise<number> =>
    Math.max(...[...(await levelVersion(directory))!.tables.values()].map(({ bytes }) => bytes));
  expect(await largest()).toBeGreaterThan(10 * MB);
  const store = await classicOrderedStores.open(directory);
  expectNewest(store, newest);
  await closed(store);

  // The large table holds two versions of many keys. Without a snapshot, splitting it drops the older ones.
  const level = await openLevel(directory);
  for (const key of ['a', 'z']) await level.put(key, new Uint8Array(1));
  await level.compactRange('a', 'z');
  await level.close();
  expect(await largest()).toBeLessThan(3 * MB);
  expect(everSplit(directory).keys).toEqual([]);
  const split = await classicOrderedStores.open(directory);
  expectNewest(split, newest);
  await closed(split);
});

/** Writes as the releases did, with a snapshot open during every batch and compaction. */
async function withSnapshots(directory: string, rounds: number, options = {}): Promise<ReadonlyMap<string, number>> {
  const level = await openLevel(directory, options);
  let snapshot = level.snapshot();
  const write = (changes: ReadonlyMap<string, Uint8Array>): Promise<unknown> =>
    level.batch([...changes].map(([key, value]) => ({ type: 'put', key, value })));
  const newest = await overwrite(rounds, write, async () => {
    await level.compactRange('a', 'z');
    await snapshot.close();
    snapshot = level.snapshot();
  });
  await snapshot.close();
  await level.close();
  return newest;
}

async function openLevel(directory: string, options = {}): Promise<ClassicLevel<string, Uint8Array>> {
  const level = new ClassicLevel<string, Uint8Array>(directory, {
    valueEncoding: 'view',
    compression: false,
    ...options,
  });
  await level.open();
  return level;
}

test('opening a store rewrites the newest version of a key whose versions are split across tables', async () => {
  const directory = fresh();
  const newest = await withSnapshots(directory, 10);
  const keysApart = await parted(directory);
  expect(keysApart).not.toEqual([]);
  expect(everSplit(directory).keys).toEqual(expect.arrayContaining([...keysApart]));
  await closed(await classicOrderedStores.open(directory));

  // LevelDB brings what its log has to level 0 when it is opened.
  await (await openLevel(directory)).close();
  const tables = [...(await levelVersion(directory))!.tables.values()];
  const front = tables.filter(({ level }) => level === 0);
  for (const key of keysApart)
    expect(front.some(({ smallest, largest }) => smallest <= key && key <= largest)).toBe(true);
  const store = await classicOrderedStores.open(directory);
  expectNewest(store, newest);
  await closed(store);
});

/** A table for each of these sizes, one a level. */
function levels(...sizes: number[]): LevelVersion {
  const tables = sizes.map((bytes, level) => [level, { level, bytes, smallest: 'a', largest: 'z' }] as const);
  return { logNumber: 0, tables: new Map(tables) };
}

test('the free space estimate for a LevelDB compaction is capped, unless a table is oversized', () => {
  expect(compactionSpaceOf(levels(1 * MB, 2 * MB))).toBe(3 * MB);
  expect(compactionSpaceOf(levels(...Array.from({ length: 7 }, () => 30 * MB)))).toBe(compactionBytes);
  expect(compactionSpaceOf(levels(1 * MB, 2 * MB, 600 * MB))).toBe(603 * MB);
});

test('splitKeys finds a key that spans adjacent tables, whether or not they hold other keys', () => {
  const tables = (...ends: string[]): LevelVersion => ({
    logNumber: 0,
    tables: new Map(ends.map((end, at) => [at, { level: 2, bytes: MB, smallest: end[0]!, largest: end[1]! }])),
  });
  const found = (version: LevelVersion): string[] => splitKeys(version).map(({ key }) => key);
  expect(found(tables('ac', 'df'))).toEqual([]);
  expect(found(tables('ak', 'km'))).toEqual(['k']);
  expect(new Set(found(tables('ak', 'kk')))).toEqual(new Set(['k']));
  expect(new Set(found(tables('ak', 'kk', 'km')))).toEqual(new Set(['k']));
  expect(found(tables('kk'))).toEqual([]);
});

test('compactsOnOpen predicts a compaction when a LevelDB level exceeds its size limit', () => {
  expect(compactsOnOpen(levels(1 * MB, 9 * MB, 99 * MB))).toBe(false);
  expect(compactsOnOpen(levels(1 * MB, 11 * MB, 99 * MB))).toBe(true);
  expect(compactsOnOpen(levels(1 * MB, 9 * MB, 120 * MB))).toBe(true);
});
