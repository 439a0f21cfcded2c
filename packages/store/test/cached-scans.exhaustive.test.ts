import assert from 'node:assert/strict';
import { inRange, prefixRange, type KeyRange } from '@coterie/kv/commands';
import { expect, test, vi } from 'vitest';
import { RecordCache } from '../src/memory/record-cache.js';
import { ScannedKeys } from '../src/memory/scanned-keys.js';
import { DiskImage } from '../src/images/disk-image.js';
import { ScanPacer } from '../src/read/scan-pacer.js';
import type { StoreView } from '../src/types.js';
import { World, Writer, bytes, settled, text, tinyLimits } from './fixture.js';

const roomy = { ...tinyLimits, cacheBytes: 200_000 };

async function read(view: StoreView, options: object = {}): Promise<string[]> {
  const found: string[] = [];
  for await (const page of view.scan({
    range: { start: '' },
    reverse: false,
    pageBytes: 400,
    cached: true,
    ...options,
  }))
    found.push(...page.map(({ key, record }) => `${key}=${text(record.value)}`));
  return found;
}

async function checkpoint(world: World, writer: Writer): Promise<void> {
  writer.store.logDurable(writer.index);
  await world.schedule.until(writer.store.checkpointNow());
}

test('a repeated scan stops reading the disk once its records are cached, unless cached is false', async () => {
  const world = new World(1);
  const first = new Writer(await world.open(roomy));
  for (let at = 10; at < 40; at++) first.apply([[`k${at}`, bytes(`${at}`)]]);
  await checkpoint(world, first);
  await world.schedule.until(first.store.close());
  const view = (await world.open(roomy)).view();
  const iterate = vi.spyOn(DiskImage.prototype, 'iterate');
  const diskReads = async (options?: object): Promise<number> => {
    iterate.mockClear();
    expect(await world.schedule.until(read(view, options))).toHaveLength(30);
    return iterate.mock.calls.length;
  };
  expect(await diskReads()).toBeGreaterThan(0);
  expect(await diskReads()).toBeGreaterThan(0);
  expect(await diskReads()).toBe(0);
  expect(await diskReads({ cached: false })).toBeGreaterThan(0);
  iterate.mockRestore();
});

/** A store of 400 keys that are only on disk. */
async function coldStore(world: World, cacheBytes: number) {
  const first = new Writer(await world.open(roomy));
  for (let at = 100; at < 500; at++) first.apply([[`k${at}`, bytes('v'.repeat(1_000))]]);
  await checkpoint(world, first);
  await world.schedule.until(first.store.close());
  return world.open({ ...roomy, cacheBytes });
}

test('a repeated scan that exceeds the cache does not evict the keys that are in use', async () => {
  const world = new World(1);
  const store = await coldStore(world, 200_000);
  store.lookup('k100');
  const getSync = vi.spyOn(DiskImage.prototype, 'getSync');
  const options = { range: { start: 'k2' }, pageBytes: 1 << 20 };
  const put = vi.spyOn(RecordCache.prototype, 'put');
  for (let scans = 0; scans < 6; scans++) await world.schedule.until(read(store.view(), options));
  expect(put.mock.calls.length).toBeLessThan(300);
  store.lookup('k100');
  expect(getSync).not.toHaveBeenCalled();
  vi.restoreAllMocks();
});

test('once scanned records overflow the record cache, only empty ranges enter the range cache', async () => {
  const world = new World(1);
  const store = await coldStore(world, 200_000);
  const scan = (range: KeyRange): Promise<string[]> =>
    world.schedule.until(read(store.view(), { range, pageBytes: 1 << 20 }));
  for (const digit of '112233') await scan(prefixRange(`k${digit}`));
  using set = vi.spyOn(ScannedKeys.prototype, 'set');
  expect(await scan(prefixRange('k4'))).toHaveLength(100);
  expect(set).not.toHaveBeenCalled();
  await scan(prefixRange('none'));
  expect(set).toHaveBeenCalledOnce();
});

test('a scan opens one disk cursor for all of its pages', async () => {
  const world = new World(1);
  const view = (await coldStore(world, 200_000)).view();
  const iterate = vi.spyOn(DiskImage.prototype, 'iterate');
  expect(await world.schedule.until(read(view, { cached: false }))).toHaveLength(400);
  expect(iterate).toHaveBeenCalledOnce();
  iterate.mockRestore();
});

test.each([1, 2, 3, 4, 5, 6])(
  'cached scans of old and new views match a model under random writes, seed %i',
  async (seed) => {
    const world = new World(seed);
    const writer = new Writer(await world.open(seed % 2 === 0 ? roomy : { ...roomy, cacheBytes: 8_000 }));
    const n = (bound: number): number => world.random.nextInt(bound);
    const model = new Map<string, string>();
    const views: { view: StoreView; state: [string, string][] }[] = [];
    for (let step = 0; step < 400; step++) {
      const [key, value] = [`k${10 + n(40)}`, n(3) === 0 ? undefined : `${step}`];
      if (value === undefined) model.delete(key);
      else model.set(key, value);
      writer.apply([[key, value === undefined ? undefined : bytes(value)]]);
      writer.store.logDurable(writer.index);
      if (n(40) === 0) writer.store.checkpointSoon();
      views.push({ view: writer.store.view(), state: [...model].sort() });
      if (views.length > 5) await views.splice(n(5), 1)[0]!.view.close();
      const { view, state } = views[n(views.length)]!;
      const [range, reverse] = [[{ start: '' }, { start: 'k2', end: 'k3' }, { start: 'k2' }][n(3)]!, n(2) === 0];
      const within = state
        .filter(([key]) => key >= range.start && key < (range.end ?? 'z'))
        .map((pair) => pair.join('='));
      const options = { range, reverse, pageRecords: [1, 4, undefined][n(3)] };
      expect(await world.schedule.until(read(view, options))).toEqual(reverse ? within.reverse() : within);
      // A view from the history leaves out the cached values that are too new for it.
      const past = await world.schedule.until(writer.store.viewAt(view.revision));
      expect(await world.schedule.until(read(past, options))).toEqual(within);
      await world.schedule.until(past.close());
    }
    expect(writer.checkpoints.length).toBeGreaterThan(3);
  },
);

/** Every key of up to three of these characters, so that bounds often touch. */
const characters = ['', '\0', 'a', 'b', '\xff'];
const universe = [
  ...new Set(characters.flatMap((a) => characters.flatMap((b) => characters.map((c) => a + b + c)))),
].sort();

function randomRange(n: (bound: number) => number): KeyRange {
  const at = n(universe.length);
  const end = universe[at + 1 + n([2, 6, 100][n(3)]!)];
  return { start: universe[at]!, ...(end === undefined ? {} : { end }) };
}

test('the cache of scanned ranges returns the stored keys, and always has the range that was just added', () => {
  for (let seed = 1; seed <= 300; seed++) {
    const { random } = new World(seed);
    const n = (bound: number): number => random.nextInt(bound);
    // Long keys make spans split.
    const padding = '\0'.repeat(seed % 4 === 1 ? 3 * seed : 0);
    const image = [...new Set(universe.filter(() => n(1 + (seed % 12)) === 0).map((key) => key + padding))].sort();
    const scanned = new ScannedKeys(seed % 2 === 0 ? 2_000 : 1 << 20);
    for (let step = 0; step < 60; step++) {
      const [range, reverse, count] = [randomRange(n), n(2) === 0, 1 + n(6)];
      const within = image.filter((key) => inRange(key, range));
      const first = (reverse ? within.reverse() : within).slice(0, count);
      const known = scanned.get(range, reverse, count);
      if (known !== undefined) assert.deepEqual(known, first.slice(0, Math.max(1, known.length)), `seed ${seed}`);
      if (n(2) === 0) continue;
      scanned.set(range, reverse, first);
      assert.deepEqual(scanned.get(range, reverse, count), first, `seed ${seed}`);
    }
  }
});

test.each([1, 2, 3, 4, 5, 6])(
  'scans by views and by apply, which share a range cache, match a model across checkpoints, seed %i',
  async (seed) => {
    const world = new World(seed);
    const writer = new Writer(await world.open(seed % 2 === 0 ? roomy : { ...roomy, cacheBytes: 8_000 }));
    const { store } = writer;
    const n = (bound: number): number => world.random.nextInt(bound);
    const model = new Map<string, string>();
    const expected = (range: KeyRange): string[] =>
      universe.filter((key) => model.has(key) && inRange(key, range)).map((key) => `${key}=${model.get(key)}`);
    const reads: Promise<void>[] = [];
    for (let step = 0; step < 600; step++) {
      const [key, value] = [universe[1 + n(universe.length - 1)]!, n(3) === 0 ? `${step}` : undefined];
      if (value === undefined) model.delete(key);
      else model.set(key, value);
      writer.apply([[key, value === undefined ? undefined : bytes(value)]]);
      store.logDurable(writer.index);
      if (n(10) === 0) store.checkpointSoon();
      const [viewed, range, reverse, view] = [randomRange(n), randomRange(n), n(2) === 0, store.view()];
      const then = reverse ? expected(viewed).reverse() : expected(viewed);
      const reading = read(view, { range: viewed, reverse, pageRecords: 1 + n(4) });
      reads.push(reading.then((found) => assert.deepEqual(found, then)).finally(() => view.close()));
      const wanted = { keys: [], ranges: [{ range, limit: 3 }] };
      const scanned = new Promise<string[]>((resolve) => {
        const attempt = (): void => {
          if (store.prefetch(wanted, attempt))
            resolve(store.scan(range, 3)!.map(({ key, record }) => `${key}=${text(record.value)}`));
        };
        attempt();
      });
      assert.deepEqual(await world.schedule.until(scanned), expected(range).slice(0, 3));
      for (let steps = n(20); steps > 0 && world.schedule.step(); steps--) await settled();
    }
    await world.schedule.until(Promise.all(reads));
    expect(writer.checkpoints.length).toBeGreaterThan(10);
  },
);

test('after one empty prefix is prefetched, another between the same two keys needs no disk read', async () => {
  const world = new World(1);
  const store = await coldStore(world, 200_000);
  const wanted = (prefix: string) => ({ keys: [], ranges: [{ range: prefixRange(prefix), limit: 1 }] });
  await world.schedule.until(new Promise<void>((ready) => store.prefetch(wanted('k100/a/'), ready)));
  expect(store.prefetch(wanted('k100/b/'), () => undefined)).toBe(true);
  expect(store.scan(prefixRange('k100/b/'), 1)).toEqual([]);
});

test('the cache of scanned ranges evicts or skips keys to stay within its byte limit', () => {
  const scanned = new ScannedKeys(1_000);
  for (let scans = 0; scans < 100; scans++) scanned.set({ start: 'a' }, false, ['a']);
  expect(scanned.get({ start: 'a' }, false, 1)).toEqual(['a']);
  scanned.set({ start: 'b' }, false, ['b'.repeat(300)]);
  expect(scanned.get({ start: 'a' }, false, 1)).toBeUndefined();
  scanned.set({ start: 'c' }, false, ['c'.repeat(1_000)]);
  expect(scanned.get({ start: 'c' }, false, 1)).toBeUndefined();
});

test('scans from memory yield to the event loop, and start in call order', async () => {
  const deferred: (() => void)[] = [];
  const pacer = new ScanPacer((fn) => deferred.push(fn));
  const started: number[] = [];
  for (const [at, records] of [1_500, 1_000, 3_000, 0].entries()) void pacer.take(records).then(() => started.push(at));
  for (const expected of [
    [0, 1],
    [0, 1, 2],
    [0, 1, 2, 3],
  ]) {
    await settled();
    expect(started).toEqual(expected);
    deferred.shift()!();
  }
  expect(deferred).toEqual([]);
});

test.each([
  ['that exist only in memory', { count: 3, deleted: false }],
  ['that were deleted after the revision of the view', { count: 3, deleted: true }],
])('a loop yields to the event loop after each scan of keys %s', async (_, { count, deleted }) => {
  const world = new World(1);
  const large = { cacheBytes: 1 << 24, undoBytes: 1 << 24, checkpointBytes: 1 << 30, checkpointOperations: 1e6 };
  const writer = new Writer(await world.open({ ...roomy, ...large }));
  const keys = Array.from({ length: count }, (_, at) => `k${at}`);
  writer.apply(keys.map((key) => [key, bytes('v')]));
  const { revision } = writer.store.view();
  if (deleted) writer.apply(keys.map((key) => [key, undefined]));
  const view = await writer.store.viewAt(revision);
  let scans = 0;
  const loop = (async () => {
    for (; scans < 20; scans++) expect(await read(view, { pageBytes: 1 << 20 })).toHaveLength(count);
  })();
  while (scans < 20) {
    const before = scans;
    world.schedule.step();
    await Promise.race([loop, new Promise((resolve) => setImmediate(resolve))]);
    expect(scans - before).toBeLessThanOrEqual(1);
  }
});

test('a scan from memory omits the values that are newer than its valuesThrough revision', async () => {
  const world = new World(1);
  const writer = new Writer(await world.open(roomy));
  writer.apply([['a', bytes('old')]]);
  const valuesThrough = writer.store.view().revision;
  writer.apply([['b', bytes('new')]]);
  await checkpoint(world, writer);
  expect(await world.schedule.until(read(writer.store.view()))).toEqual(['a=old', 'b=new']);
  expect(await world.schedule.until(read(writer.store.view(), { valuesThrough }))).toEqual(['a=old', 'b=']);
});

test.each([1, 2, 5, 10])(
  'a prefetch reads at most one more range if a checkpoint starts during its disk read number %i',
  async (reads) => {
    const world = new World(reads);
    const writer = new Writer(await world.open(roomy));
    for (let at = 0; at < 10; at++) writer.apply([[`z${at}`, bytes('new')]]);
    writer.store.logDurable(writer.index);
    // Descending, so that no range lies in the span of an earlier one.
    const ranges = Array.from({ length: 15 }, (_, at) => ({ range: prefixRange(`a${99 - at}/`), limit: 1 }));
    const loaded = new Promise<void>((ready) => writer.store.prefetch({ keys: [], ranges }, ready));
    using iterate = vi.spyOn(DiskImage.prototype, 'iterate');
    while (iterate.mock.calls.length < reads) {
      world.schedule.step();
      await settled();
    }
    writer.store.checkpointSoon();
    await world.schedule.until(loaded);
    // Only the range under way is finished.
    expect(iterate.mock.calls.length).toBeLessThanOrEqual(reads + 1);
  },
);

test('after earlier scans have ended, a cached scan returns its first page without yielding', async () => {
  const world = new World(1);
  const writer = new Writer(await world.open(roomy));
  writer.apply([['a', bytes('v')]]);
  await checkpoint(world, writer);
  const view = writer.store.view();
  for (let n = 0; n < 3; n++) await world.schedule.until(read(view));
  await world.schedule.until(read(view));
  // No further iteration runs, and a reader with a limit needs none.
  const first = view.scan({ range: { start: '' }, reverse: false, cached: true, pageBytes: 400 }).next();
  expect(await Promise.race([first, new Promise((resolve) => setImmediate(resolve))])).toMatchObject({ done: false });
});
