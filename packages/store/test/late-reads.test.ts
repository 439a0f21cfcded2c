import { beforeEach, expect, test } from 'vitest';
import type { KeyRange } from '@coterie/kv/commands';
import { World, Writer, bytes, settled, text, tinyLimits } from './fixture.js';

/**
 * Disk reads that complete late: after their key was changed, or after a checkpoint has written that change.
 */

let world: World;
let writer: Writer;

beforeEach(async () => {
  world = new World(1);
  writer = new Writer(await world.open());
  for (const key of ['a', 'b', 'c', 'd', 'e', 'f']) writer.apply([[key, bytes(`old ${key}`)]]);
  await checkpoint();
  await world.schedule.until(writer.store.close());
  // Opened again, so that no cache knows anything.
  // One batch per checkpoint: a second one would wait for the read that is held back.
  writer.adopt(await world.open({ ...tinyLimits, sliceBytes: 60, checkpointBatchBytes: 1_000_000 }));
  expect(writer.store.peek('a')).toBe('on-disk');
});

async function checkpoint(): Promise<void> {
  const before = writer.checkpoints.length;
  while (writer.checkpoints.length === before) {
    writer.apply([['zfiller', bytes('x'.repeat(1_500 + 8 * (writer.index % 2)))]]);
    writer.store.logDurable(writer.index);
    await world.schedule.drain();
  }
  await world.schedule.drain();
  expect(writer.failures).toEqual([]);
}

/** Begins reading `a`, and delays the disk's answer. */
async function beginRead(): Promise<{ readonly late: readonly (() => void)[]; readonly read: Promise<unknown> }> {
  const read = writer.store.get('a');
  await Promise.resolve();
  world.schedule.step();
  await Promise.resolve();
  const late = world.schedule.take();
  expect(late.length).toBe(1);
  return { late, read };
}

test('a slow disk read does not bring back a key that was deleted and checkpointed meanwhile', async () => {
  const { late, read } = await beginRead();
  writer.apply([['a', undefined]]);
  await checkpoint();
  late.forEach(world.schedule.add);
  await world.schedule.until(read);
  expect(writer.store.lookup('a')).toBeUndefined();
});

test('a key that is deleted during a slow disk read stays deleted after the next checkpoint', async () => {
  const { late, read } = await beginRead();
  writer.apply([['a', undefined]]);
  late.forEach(world.schedule.add);
  await world.schedule.until(read);
  expect(writer.store.lookup('a')).toBeUndefined();
  await checkpoint();
  expect(writer.store.lookup('a')).toBeUndefined();
});

test('a key that is deleted and recreated during a slow disk read keeps its new value', async () => {
  const { late, read } = await beginRead();
  writer.apply([['a', undefined]]);
  writer.apply([['a', bytes('new a')]]);
  late.forEach(world.schedule.add);
  await world.schedule.until(read);
  await checkpoint();
  const record = writer.store.lookup('a');
  expect(text(record?.value)).toBe('new a');
  expect(record?.version).toBe(1);
});

const range: KeyRange = { start: 'a', end: 'g' };

async function load(limit: number): Promise<void> {
  let ready = false;
  if (
    writer.store.prefetch({ keys: [], ranges: [{ range, limit }] }, () => {
      ready = true;
    })
  )
    return;
  await world.schedule.drain();
  expect(ready).toBe(true);
}

function scan(limit: number): string[] | undefined {
  return writer.store.scan(range, limit)?.map(({ key }) => key);
}

test('a scan past the prefetched part of a range needs a new prefetch, even with later keys in memory', async () => {
  await load(2);
  expect(scan(2)).toEqual(['a', 'b']);
  writer.apply([
    ['a', undefined],
    ['b', undefined],
    ['fa', bytes('in memory')],
  ]);
  for (let key = 'c'; scan(1) !== undefined; key = String.fromCharCode(key.charCodeAt(0) + 1)) {
    expect(scan(1)).toEqual([key]);
    writer.apply([[key, undefined]]);
  }
  await load(9);
  const rest = scan(9);
  expect(rest?.at(-1)).toBe('fa');
});

test('a checkpoint invalidates a prefetched range', async () => {
  await load(6);
  writer.apply([['a', undefined]]);
  await checkpoint();
  expect(scan(6)).toBeUndefined();
  await load(6);
  expect(scan(6)).toEqual(['b', 'c', 'd', 'e', 'f']);
});

test('a prefetched range is discarded if a checkpoint completes during its disk read', async () => {
  let ready = false;
  expect(
    writer.store.prefetch({ keys: ['a'], ranges: [{ range, limit: 6 }] }, () => {
      ready = true;
    }),
  ).toBe(false);
  await Promise.resolve();
  const late = world.schedule.take();
  writer.apply([['a', undefined]]);
  await checkpoint();
  late.forEach(world.schedule.add);
  await world.schedule.drain();
  expect(ready).toBe(true);
  expect(scan(6)).toBeUndefined();
  expect(writer.store.lookup('a')).toBeUndefined();
});

async function viewed(range: KeyRange, reverse: boolean): Promise<string[]> {
  const [view, keys] = [writer.store.view(), [] as string[]];
  for await (const page of view.scan({ range, reverse, pageBytes: 60, cached: true }))
    keys.push(...page.map(({ key }) => key));
  await view.close();
  return keys.sort();
}

const rangeReaders: Record<string, (range: KeyRange) => Promise<string[]>> = {
  'a view': (range) => viewed(range, false),
  'a reverse view': (range) => viewed(range, true),
  apply: (range) =>
    new Promise((resolve) => {
      const wanted = { keys: [], ranges: [{ range, limit: 9 }] };
      const attempt = (): void => {
        if (writer.store.prefetch(wanted, attempt)) resolve(writer.store.scan(range, 9)!.map(({ key }) => key));
      };
      attempt();
    }),
};

test.each(Object.entries(rangeReaders))(
  'a scan by %s that overlaps a checkpoint does not hide a new key from later scans',
  async (_, read) => {
    for (const [end, others] of [
      ['b', []],
      ['d', ['b', 'c']],
    ] as const) {
      const range = { start: 'a/', end };
      let steps = 0;
      for (let overtaken = true; overtaken; steps++) {
        const reading = read(range);
        await settled();
        for (let at = 0; at < steps && world.schedule.step(); at++) await settled();
        const late = world.schedule.take();
        overtaken = late.length > 0;
        writer.apply([['a/new', bytes('new')]]);
        await checkpoint();
        late.forEach(world.schedule.add);
        await world.schedule.until(reading);
        for (const again of Object.values(rangeReaders))
          expect(await world.schedule.until(again(range))).toEqual(['a/new', ...others]);
        writer.apply([['a/new', undefined]]);
        await checkpoint();
      }
      expect(steps).toBeGreaterThan(1);
    }
  },
);

test('reading the head of a queue does not rescan the keys that were already popped', async () => {
  const keys = Array.from({ length: 400 }, (_, at) => `q${String(at).padStart(4, '0')}`);
  const patient = { checkpointBytes: 10_000_000, sliceBytes: 400, prefetchBytes: 1 };
  for (const key of keys) writer.apply([[key, bytes('item')]]);
  await checkpoint();
  await checkpoint();
  await world.schedule.until(writer.store.close());
  writer.adopt(await world.open(patient));
  const queue: KeyRange = { start: 'q', end: 'r' };
  let reads = 0;
  for (const key of keys) {
    let found = writer.store.scan(queue, 1);
    while (found === undefined) {
      writer.store.prefetch({ keys: [], ranges: [{ range: queue, limit: 1 }] }, () => undefined);
      while (world.schedule.size > 0 || writer.store.scan(queue, 1) === undefined) {
        if (world.schedule.step()) reads++;
        await Promise.resolve();
      }
      found = writer.store.scan(queue, 1);
    }
    expect(found.map((entry) => entry.key)).toEqual([key]);
    writer.apply([[key, undefined]]);
  }
  // About one disk page per ten keys. Rescanning all popped keys would take thousands of pages.
  expect(reads).toBeLessThan(150);
});

test('concurrent prefetches share a disk read, which does not undo a write made meanwhile', async () => {
  const ready: string[] = [];
  for (const key of ['a', 'b', 'c', 'd']) writer.store.prefetch({ keys: [key], ranges: [] }, () => ready.push(key));
  await Promise.resolve();
  const late = world.schedule.take();
  expect(late).toHaveLength(2);
  writer.apply([['c', bytes('new c')]]);
  late.forEach(world.schedule.add);
  await world.schedule.drain();
  expect(ready.sort()).toEqual(['a', 'b', 'c', 'd']);
  expect(writer.store.peek('d')).toMatchObject({ value: bytes('old d') });
  expect(writer.store.peek('c')).toMatchObject({ value: bytes('new c') });
});
