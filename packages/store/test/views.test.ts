import { expect, test } from 'vitest';
import { resolveStoreLimits } from '../src/store-limits.js';
import type { StoreView, ViewRange } from '../src/types.js';
import { World, Writer, bytes, settled, text, tinyLimits } from './fixture.js';

async function keysOf(view: StoreView, reverse = false): Promise<string[]> {
  const keys: string[] = [];
  for await (const page of view.scan({ range: { start: '' }, reverse, pageBytes: 200, pageRecords: 3 }))
    keys.push(...page.map(({ key }) => key));
  return keys;
}

test('a view still sees keys that are deleted later, and does not see new ones', async () => {
  const world = new World(1);
  const writer = new Writer(await world.open());
  writer.apply([['a', bytes('1')], ['b', bytes('2')]]); // prettier-ignore
  const view = world.schedule;
  const pinned = writer.store.view();
  writer.apply([['a', undefined], ['c', bytes('3')]]); // prettier-ignore
  writer.apply([['a', bytes('again')], ['b', bytes('changed')]]); // prettier-ignore
  writer.apply([['a', undefined]]);
  expect(await view.until(keysOf(pinned))).toEqual(['a', 'b']);
  expect(await view.until(keysOf(pinned, true))).toEqual(['b', 'a']);
  expect(text((await view.until(pinned.get('a')))?.value)).toBe('1');
  expect(await view.until(pinned.get('c'))).toBeUndefined();
  await pinned.close();
  await pinned.close();
  await expect(pinned.get('a')).rejects.toMatchObject({ code: 'ERR_CLOSED' });
  const now = writer.store.view();
  expect(await view.until(keysOf(now))).toEqual(['b', 'c']);
});

test('a scan that is abandoned early does not keep the store from closing', async () => {
  const world = new World(2);
  const writer = new Writer(await world.open());
  for (let at = 0; at < 60; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  const view = writer.store.view();
  await world.schedule.until(
    (async () => {
      for await (const page of view.scan({ range: { start: '' }, reverse: false, pageBytes: 1 })) {
        expect(page.length).toBe(1);
        break;
      }
    })(),
  );
  await view.close();
  await world.schedule.until(writer.store.close());
});

test('opening a view beyond the limit on views throws ERR_OVERLOADED until one is closed', async () => {
  const world = new World(3);
  const writer = new Writer(await world.open({ ...tinyLimits, views: 3 }));
  const views = [writer.store.view(), writer.store.view(), writer.store.view()];
  expect(() => writer.store.view()).toThrow(expect.objectContaining({ code: 'ERR_OVERLOADED' }));
  await views[0]?.close();
  writer.store.view();
});

test('the oldest views end when views retain more than viewBytes, and newer ones stay readable', async () => {
  const world = new World(4);
  const writer = new Writer(await world.open({ ...tinyLimits, viewBytes: 15_000 }));
  const views: { readonly view: StoreView; readonly keys: number }[] = [];
  for (let at = 0; at < 130; at++) {
    writer.apply([[`key-${at}`, bytes('value'.repeat(40))]]);
    views.push({ view: writer.store.view(), keys: at + 1 });
    writer.store.logDurable(writer.index);
    await world.schedule.drain();
  }
  expect(writer.checkpoints.length).toBeGreaterThan(5);
  const outcomes = await Promise.all(
    views.map(({ view, keys }) =>
      world.schedule.until(keysOf(view)).then(
        (found) => {
          expect(found.length).toBe(keys);
          return 'whole';
        },
        (error: unknown) => (error as { code: string }).code,
      ),
    ),
  );
  const ended = outcomes.indexOf('whole');
  expect(ended).toBeGreaterThan(0);
  expect(new Set(outcomes.slice(0, ended))).toEqual(new Set(['ERR_OVERLOADED']));
  expect(new Set(outcomes.slice(ended))).toEqual(new Set(['whole']));
});

test('viewAt rejects future and compacted revisions, but accepts the compact revision', async () => {
  const world = new World(5);
  const writer = new Writer(await world.open());
  for (let at = 0; at < 30; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  const { revision } = writer;
  await expect(world.schedule.until(writer.store.viewAt(revision + 1))).rejects.toMatchObject({
    code: 'ERR_FUTURE_REVISION',
    revision,
  });
  writer.compact(revision - 3);
  await expect(world.schedule.until(writer.store.viewAt(revision - 4))).rejects.toMatchObject({
    code: 'ERR_COMPACTED',
    compactRevision: revision - 3,
  });
  const oldest = await world.schedule.until(writer.store.viewAt(revision - 3));
  expect((await world.schedule.until(keysOf(oldest))).length).toBe(27);
});

test('resolveStoreLimits refuses a limit of 0, and accepts a positive integer', () => {
  expect(() => resolveStoreLimits({ cacheBytes: 0 })).toThrow(
    expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT', argument: 'store.limits.cacheBytes' }),
  );
  expect(resolveStoreLimits({ views: 5 }).views).toBe(5);
});

test.each([
  [false, 0],
  [true, 0],
  [false, 1],
  [true, 1],
])(
  "repeated reads of a queue's head do not slow down after many pops (reverse: %s, keys stuck at the head: %i)",
  async (reverse, stuck) => {
    const world = new World(6);
    const writer = new Writer(await world.open({ checkpointBytes: 1 << 24 }));
    const keys = Array.from({ length: 3000 }, (_, at) => `q${String(reverse ? 3000 - at : at).padStart(4, '0')}`);
    writer.apply(keys.map((key) => [key, bytes('v')]));
    writer.store.logDurable(writer.index);
    await world.schedule.until(writer.store.checkpointNow());
    let reads = 0;
    const head = async (view = writer.store.view()): Promise<[string | undefined, number]> => {
      // The far bound moves with each read.
      const range = reverse ? { start: `p${reads++}`, end: 'r' } : { start: 'q', end: `r${reads++}` };
      const [found, steps] = await withSteps(world, firstKeys(view, { range, reverse }, stuck + 1));
      await view.close();
      return [found[stuck], steps];
    };
    const [, atFirst] = await head();
    const before = writer.store.view();
    writer.apply(keys.slice(stuck, 2000).map((key) => [key, undefined]));
    const [key, passing] = await head();
    expect(key).toBe(keys[2000]);
    expect(passing).toBeLessThan(20 * atFirst);
    const [again, steps] = await head();
    expect(again).toBe(keys[2000]);
    expect(steps).toBeLessThanOrEqual(atFirst + 2 * stuck);
    expect((await head(before))[0]).toBe(keys[stuck]);
    writer.apply([[keys[5]!, bytes('again')]]);
    expect((await head())[0]).toBe(keys[5]);
  },
);

test.each([false, true])("an old revision's scan skips newer keys in few steps (on disk: %s)", async (onDisk) => {
  const world = new World(7);
  const writer = new Writer(await world.open({ checkpointBytes: 1 << 24, sliceBytes: 1 << 20 }));
  const { revision } = writer.apply([['q', bytes('v')]])!;
  writer.apply(Array.from({ length: 3000 }, (_, at) => [`q${at}`, bytes('v')]));
  writer.store.logDurable(writer.index);
  if (onDisk) await world.schedule.until(writer.store.checkpointNow());
  const view = await writer.store.viewAt(revision);
  const [found, steps] = await withSteps(world, firstKeys(view, { range: { start: 'q' }, reverse: true }, 1));
  expect(found).toEqual(['q']);
  expect(steps).toBeLessThan(50);
});

async function firstKeys(view: StoreView, what: ViewRange, count: number): Promise<string[]> {
  const keys: string[] = [];
  for await (const page of view.scan({ ...what, pageBytes: 1 << 18, pageRecords: 2 }))
    if (keys.push(...page.map(({ key }) => key)) >= count) break;
  return keys;
}

/** Counts the disk operations and event-loop iterations until a result. */
async function withSteps<T>(world: World, work: Promise<T>): Promise<[T, number]> {
  const ended: unknown[] = [];
  work.then(ended.push.bind(ended), ended.push.bind(ended));
  let steps = 0;
  while (ended.length === 0) {
    steps += Number(world.schedule.step());
    await settled();
  }
  return [await work, steps];
}
