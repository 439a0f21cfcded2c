import type { KeyRange } from '@coterie/kv/commands';
import { expect, test } from 'vitest';
import { World, Writer, bytes, text, tinyLimits } from './fixture.js';

test('committed keys are readable before and after a checkpoint, and after a restart', async () => {
  const world = new World(1);
  const store = await world.open();
  const writer = new Writer(store);
  for (let at = 0; at < 40; at++) writer.apply([[`key-${String(at).padStart(3, '0')}`, bytes(`value ${at}`)]]);
  store.logDurable(writer.index);
  await world.schedule.drain();
  expect(writer.failures).toEqual([]);
  expect(writer.checkpoints.length).toBeGreaterThan(0);
  const record = await world.schedule.until(store.get('key-003'));
  expect(text(record?.value)).toBe('value 3');
  await world.schedule.until(store.close());

  const again = await world.open();
  const state = again.recovered();
  expect(state).toEqual(writer.checkpoints.at(-1));
  const view = again.view();
  const keys: string[] = [];
  await world.schedule.until(
    (async () => {
      for await (const page of view.scan({ range: { start: '' }, reverse: false, pageBytes: 300 })) {
        keys.push(...page.map(({ key }) => key));
      }
    })(),
  );
  expect(keys.length).toBe(state.revision - 1);
  expect(keys).toEqual([...keys].sort());
});

test('a lookup of a missing key needs no disk read only while all keys are cached', async () => {
  const world = new World(11);
  const writer = new Writer(await world.open({ ...tinyLimits, cacheBytes: 100_000 }));
  const known = (key: string): boolean => writer.store.peek(key) !== 'on-disk';
  expect(known('absent')).toBe(true);
  for (let at = 0; at < 20; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  writer.apply([['key-3', undefined]]);
  writer.store.logDurable(writer.index);
  await world.schedule.until(writer.store.checkpointNow());
  expect(known('absent')).toBe(true);
  expect(writer.store.lookup('absent')).toBeUndefined();
  expect(writer.store.prefetch({ keys: ['absent'], ranges: [] }, () => undefined)).toBe(true);
  expect(writer.store.statistics.diskReads).toBe(0);

  await world.schedule.until(writer.store.close());
  writer.adopt(await world.open({ ...tinyLimits, cacheBytes: 100_000 }));
  expect(known('absent')).toBe(false);
  for (let at = 0; at < 20; at++) {
    expect(known('absent')).toBe(false);
    writer.store.lookup(`key-${at}`);
  }
  expect(known('absent')).toBe(true);

  for (let at = 20; at < 1_500; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  expect(known('absent')).toBe(false);
  expect(writer.store.lookup('key-0')).toBeDefined();
});

test('a prefetch of many keys loads only as many as fit in prefetchBytes', async () => {
  const world = new World(12);
  const writer = new Writer(await world.open({ checkpointBytes: 1 << 24 }));
  const keys = Array.from({ length: 128 }, (_, at) => `key-${at}`);
  for (const key of keys) writer.apply([[key, bytes('v'.repeat(100))]]);
  writer.store.logDurable(writer.index);
  await world.schedule.until(writer.store.checkpointNow());
  await world.schedule.until(writer.store.close());
  const store = await world.open({ cacheBytes: 1 << 24, prefetchBytes: 1_000 });
  await world.schedule.until(new Promise<void>((ready) => store.prefetch({ keys, ranges: [] }, ready)));
  expect(keys.filter((key) => store.peek(key) !== 'on-disk')).toHaveLength(8);
  expect(store.lookup('key-127')?.value).toHaveLength(100);
});

test('a range prefetch keeps values only up to its byte limit, and the rest are read on access', async () => {
  const world = new World(1);
  const writer = new Writer(await world.open({ checkpointBytes: 1 << 24, prefetchBytes: 1 }));
  const keys = Array.from({ length: 20 }, (_, at) => `k${at + 10}`);
  writer.apply(keys.map((key) => [key, bytes(key.repeat(1000))]));
  writer.store.logDurable(writer.index);
  await world.schedule.until(writer.store.checkpointNow());
  const range = { start: 'k' };
  const wanted = { keys: [], ranges: [{ range, limit: 100, bytes: 10_000 }] };
  await world.schedule.until(new Promise<void>((ready) => writer.store.prefetch(wanted, ready)));
  const found = (of: KeyRange = range) => writer.store.scan(of, 100)!;
  const loaded = (of?: KeyRange) => found(of).filter(({ head }) => head === undefined);
  expect(writer.store.prefetch(wanted, () => undefined)).toBe(true);
  expect(loaded()).toHaveLength(4);
  expect(found().map(({ record }) => text(record.value))).toEqual(keys.map((key) => key.repeat(1000)));
  expect(writer.store.scan(range, 100, 7_000)).toHaveLength(3);
  // A later entry that needs all records must not read them one by one in apply.
  expect(writer.store.prefetch({ keys: [], ranges: [{ range, limit: 100 }] }, () => undefined)).toBe(false);
  await world.schedule.drain();
  expect(loaded()).toHaveLength(20);
  // The ranges of one entry share the bytes.
  const [first, second] = [{ start: 'k1', end: 'k2' }, { start: 'k2' }];
  const ranges = [first, second].map((each) => ({ range: each, limit: 100, bytes: 10_000 }));
  const entry = { keys: [], ranges: [{ range: second, limit: 2, bytes: 10_000 }, ...ranges] };
  while (!writer.store.prefetch(entry, () => undefined)) await world.schedule.drain();
  expect(loaded(first).length + loaded(second).length).toBeLessThanOrEqual(6);
  expect(found(second).at(-1)!.head).toMatchObject({ version: 1, valueBytes: 3_000 });
});
