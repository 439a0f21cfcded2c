// What classic-level keeps outside the heap, and the assumptions about it that ADR 0001 lists.
import { createRequire, syncBuiltinESMExports } from 'node:module';
import { setTimeout as sleep } from 'node:timers/promises';
import v8 from 'node:v8';
import { runInNewContext } from 'node:vm';
import { SeededRandom } from '@coterie/raft/testing';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { completion } from '../src/completion.js';
import { isAbsent, nextPage, Spill } from '../src/images/spill.js';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import * as nativeGarbage from '../src/level/native-garbage.js';
import type { OrderedEntry, OrderedRange, OrderedStore } from '../src/ordered/ordered-store.js';
import { SyncedBatches } from '../src/ordered/synced-batches.js';

const fresh = temporaryPaths();
const binding = createRequire(import.meta.url)('classic-level/binding') as {
  iterator_nextv: (iterator: object, size: number) => Promise<OrderedEntry[]>;
  iterator_seek: (iterator: object, key: string) => void;
};
const nativeRead = binding.iterator_nextv;
afterEach(() => void vi.restoreAllMocks());

const keyOf = (at: number): string => `\xe9${10_000 + at}`;
const close = (store: OrderedStore) => completion<undefined>((done) => store.close(done));

async function open(records: number, valueBytes: number, directory = fresh()): Promise<OrderedStore> {
  const store = await classicOrderedStores.open(directory);
  onTestFinished(() => close(store));
  const batches = new SyncedBatches(store);
  for (let at = 0; at < records; at++) await batches.put(keyOf(at), new Uint8Array(valueBytes));
  await batches.flush();
  return store;
}

async function pagesOf(store: OrderedStore, range: Partial<OrderedRange> = {}): Promise<string[][]> {
  const cursor = store.iterate({ start: '', end: '\xff', reverse: false, pageBytes: 65_536, ...range });
  const pages: string[][] = [];
  for (let page = await nextPage(cursor); page.length > 0; page = await nextPage(cursor)) {
    pages.push(page.map(([key]) => key));
  }
  return pages;
}

/** A native iterator keeps the capacity of its largest read, and the records of its last one (`ReadMany`). */
function trackIterators() {
  const iterators = new Map<object, { capacity: number; keptBytes: number; lastKey?: string | undefined }>();
  vi.spyOn(binding, 'iterator_nextv').mockImplementation(async (iterator, size) => {
    const state = iterators.get(iterator) ?? { capacity: 0, keptBytes: 0 };
    iterators.set(iterator, state);
    state.capacity = Math.max(state.capacity, size);
    state.keptBytes = 0;
    const entries = await nativeRead(iterator, size);
    state.keptBytes = entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
    state.lastKey = entries.at(-1)?.[0];
    return entries;
  });
  return iterators;
}

test.each([10, 400, 3_000])(
  'after a scan of %i-byte values, a native iterator retains at most 4 KiB, and seeks only to its last key',
  async (size) => {
    const random = new SeededRandom(size);
    const store = await open(600, size);
    const iterators = trackIterators();
    const seek = vi.spyOn(binding, 'iterator_seek');
    for (let round = 0; round < 30; round++) {
      const length = random.pick([0, 1, 8, 9, 100, 600]);
      const first = random.nextInt(601 - length);
      const reverse = random.pick([false, true]);
      const pageRecords = random.pick([undefined, 1, 101]);
      const pages = await pagesOf(store, { start: keyOf(first), end: keyOf(first + length), reverse, pageRecords });
      const expected = Array.from({ length }, (_, at) => keyOf(first + at));
      expect(pages.flat()).toEqual(reverse ? expected.reverse() : expected);
      // The ranges before it do not change the size of a page.
      const fitting = Math.ceil(65_536 / (keyOf(0).length + size));
      expect(pages[0]?.length ?? 0).toBe(Math.min(length, pageRecords ?? Infinity, fitting));
    }
    await close(store);
    expect(Math.max(...[...iterators.values()].map(({ keptBytes }) => keptBytes))).toBeLessThanOrEqual(4_096);
    for (const [iterator, key] of seek.mock.calls) expect(key).toBe(iterators.get(iterator)!.lastKey);
  },
);

test('a short scan reserves few native slots, even after a long one, and needs one read and no seek', async () => {
  const store = await open(1_000, 10);
  await pagesOf(store);
  const iterators = trackIterators();
  const seek = vi.spyOn(binding, 'iterator_seek');
  for (let at = 0; at < 50; at++) await pagesOf(store, { start: keyOf(at), end: keyOf(at + 5) });
  expect([...iterators.values()].at(-1)!.capacity).toBeLessThan(16);
  expect(binding.iterator_nextv).toHaveBeenCalledTimes(50);
  expect(seek).not.toHaveBeenCalled();
});

test.each([20, 100, 900])('after many short scans, one of %i records needs two native reads', async (length) => {
  const store = await open(1_000, 10);
  for (let at = 0; at < 50; at++) await pagesOf(store, { start: keyOf(at), end: keyOf(at + 3) });
  const read = vi.spyOn(binding, 'iterator_nextv');
  await pagesOf(store, { start: keyOf(0), end: keyOf(length) });
  const reads = read.mock.calls.filter(([, size]) => size > 1);
  expect(reads).toHaveLength(2);
});

test('scans that often exceed the estimate reserve few native slots on average', async () => {
  const store = await open(100, 10);
  const scan = async () => {
    for (let at = 0; at < 300; at++) await pagesOf(store, { start: keyOf(0), end: keyOf(at % 10 === 0 ? 12 : 0) });
  };
  // The first ones use up the initial credit.
  await scan();
  const iterators = trackIterators();
  await scan();
  const slots = [...iterators.values()].reduce((sum, { capacity }) => sum + capacity, 0);
  expect(slots / iterators.size).toBeLessThan(32);
});

test('two long scans that start together after short ones need two native reads each', async () => {
  const store = await open(1_000, 10);
  for (let at = 0; at < 50; at++) await pagesOf(store, { start: keyOf(at), end: keyOf(at + 3) });
  const read = vi.spyOn(binding, 'iterator_nextv');
  await Promise.all([0, 1].map((first) => pagesOf(store, { start: keyOf(first), end: keyOf(900) })));
  expect(read.mock.calls.filter(([, size]) => size > 1)).toHaveLength(4);
});

test('a finished scan reports at least its native slots as garbage', async () => {
  const store = await open(500, 10);
  const iterators = trackIterators();
  const report = vi.spyOn(nativeGarbage, 'reportNativeGarbage');
  await pagesOf(store);
  const [iterator] = iterators.values();
  expect(report.mock.calls[0]![0]).toBeGreaterThan(64 * iterator!.capacity);
});

test('reported native garbage makes V8 start a full collection', async () => {
  const collected = vi.fn();
  const registry = new FinalizationRegistry(collected);
  registry.register({}, 'garbage', registry);
  for (let reports = 0; reports < 500 && collected.mock.calls.length === 0; reports++) {
    nativeGarbage.reportNativeGarbage(2 ** 30);
    await sleep(5);
  }
  registry.unregister(registry);
  expect(collected).toHaveBeenCalled();
});

test('native garbage that V8 collects in time causes no further collection', async () => {
  v8.setFlagsFromString('--expose-gc');
  const collect = runInNewContext('gc') as () => void;
  const allocate = vi.spyOn(globalThis, 'ArrayBuffer');
  for (let round = 0; round < 8; round++) {
    collect();
    // Finalizers run in later tasks, one for each registry.
    for (let task = 0; task < 10; task++) await sleep(1);
    nativeGarbage.reportNativeGarbage(20 * 2 ** 20);
  }
  expect(allocate).not.toHaveBeenCalled();
  nativeGarbage.reportNativeGarbage(2 ** 30);
  nativeGarbage.reportNativeGarbage(1);
  expect(allocate).toHaveBeenCalledOnce();
});

test('on Bun, reported native garbage neither measures the heap nor requests a collection', () => {
  const measure = vi.spyOn(v8, 'getHeapStatistics');
  const allocate = vi.spyOn(globalThis, 'ArrayBuffer');
  syncBuiltinESMExports();
  onTestFinished(() => {
    delete process.versions.bun;
    measure.mockRestore();
    syncBuiltinESMExports();
  });
  process.versions.bun = '1.5.0';
  nativeGarbage.reportNativeGarbage(2 ** 30);
  expect(allocate).not.toHaveBeenCalled();
  expect(measure).not.toHaveBeenCalled();
});

test('a scan skips the seek that frees native memory if the store may have only one block', async () => {
  const seek = vi.spyOn(binding, 'iterator_seek');
  const store = await open(80, 40);
  // The second range takes all records in one read.
  expect(await pagesOf(store)).toEqual(await pagesOf(store));
  expect(seek).not.toHaveBeenCalled();
});

test('a finished iterator is cleared by an aborted read, and closing the store waits for that read', async () => {
  const store = await open(5, 1_000);
  const read = vi.spyOn(binding, 'iterator_nextv');
  await pagesOf(store);
  await close(store);
  expect(read.mock.settledResults).toMatchObject([{ type: 'fulfilled' }, { value: { code: 'LEVEL_ABORTED' } }]);
});

test.each([1, 2, 3])(
  'damage in native read number %i of a page gives ERR_CORRUPT, and no seek follows',
  async (failing) => {
    const store = await open(300, 300);
    const seek = vi.spyOn(binding, 'iterator_seek');
    const damage = Object.assign(new Error('Corruption: bad block'), { code: 'LEVEL_CORRUPTION' });
    let reads = 0;
    vi.spyOn(binding, 'iterator_nextv').mockImplementation((iterator, size) =>
      ++reads === failing ? Promise.reject(damage) : nativeRead(iterator, size),
    );
    await expect(pagesOf(store)).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
    expect(seek).not.toHaveBeenCalled();
  },
);

test('a scan that ends at a key that is not valid UTF-8 skips the seek that frees native memory', async () => {
  const directory = fresh();
  const level = new ClassicLevel<Buffer>(directory, { keyEncoding: 'buffer' });
  await level.put(Buffer.of(0x80), 'x'.repeat(5_000));
  await level.close();
  const seek = vi.spyOn(binding, 'iterator_seek');
  expect(await pagesOf(await open(0, 0, directory))).toEqual([['\ufffd']]);
  expect(seek).not.toHaveBeenCalled();
});

test('the before-image of a key that did not exist is stored as a non-empty marker', async () => {
  const spill = new Spill(await open(0, 0));
  await spill.add(await open(0, 0), ['new'], 1, () => undefined);
  const before = (await spill.find('new', 1))!;
  expect(isAbsent(before)).toBe(true);
  expect(before).not.toHaveLength(0);
});
