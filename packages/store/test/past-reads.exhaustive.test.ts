import { expect, onTestFinished, test, vi } from 'vitest';
import { initialState } from '../src/checkpoint/checkpoint-record.js';
import { hashOf } from '../src/memory/record-index.js';
import type { StoreLimits } from '../src/store-limits.js';
import type { KeyedRecord, StoreView } from '../src/types.js';
import { World, Writer, bytes, settled, text, tinyLimits } from './fixture.js';
import { NaiveModel, show } from './naive-model.js';

async function open(limits: Partial<StoreLimits> = {}) {
  const world = new World(1);
  const writer = new Writer(await world.open({ ...tinyLimits, ...limits }));
  const model = new NaiveModel(initialState.revision);
  const write = async (...changes: [string, string | undefined][]): Promise<number> => {
    const change = writer.apply(changes.map(([key, value]) => [key, value === undefined ? value : bytes(value)]));
    if (change !== undefined) model.take(change);
    writer.store.logDurable(writer.index);
    await world.schedule.drain();
    return writer.revision;
  };
  const churn = async (count: number): Promise<void> => {
    for (let at = 0; at < count; at++) await write([`other/${at % 9}`, `${at} `.repeat(30)]);
  };
  const scan = async (view: StoreView, reverse = false): Promise<string[]> => {
    const found: KeyedRecord[] = [];
    for await (const page of view.scan({ range: { start: '' }, reverse, pageBytes: 5000 })) found.push(...page);
    return show(found);
  };
  const files = () => world.disk.paths.filter((path) => path.endsWith('.history')).sort();
  const until = <T>(promise: Promise<T>) => world.schedule.until(promise);
  return { world, writer, store: writer.store, model, write, churn, scan, files, until };
}

test('scans at old revisions match a model, even if no history index fits in memory', async () => {
  const { store, model, write, scan, until } = await open({ undoBytes: 1 });
  for (let at = 0; at < 40; at++) await write([`k${at % 7}`, `${at} `.repeat(40)], [`k${(at + 3) % 7}`, undefined]);
  for (let revision = 1; revision <= model.revision; revision += 3) {
    const view = await store.viewAt(revision);
    expect(await until(scan(view))).toEqual(show(model.range(revision, { start: '' })));
    await view.close();
  }
});

test('reads at an old revision do not confuse two keys with the same hash', async () => {
  const seen = new Map<number, string>();
  let key: string;
  for (let at = 0; !seen.has(hashOf((key = (at * 2654435761).toString(36)))); at++) seen.set(hashOf(key), key);
  const twin = seen.get(hashOf(key))!;
  const { store, model, write, churn, scan, until } = await open();
  const revision = await write([key, 'old'], [twin, 'old twin']);
  await write([twin, 'new twin']);
  for (const inFiles of [false, true]) {
    await write([twin, 'newer twin'], [key, 'new']);
    if (inFiles) await churn(40);
    const view = await store.viewAt(revision);
    expect(text((await until(view.get(key)))?.value)).toBe('old');
    expect(await until(scan(view))).toEqual(show(model.range(revision, { start: '' })));
  }
  const { versions } = await until(store.versions!(key, model.revision, { pageBytes: 10_000 }));
  expect(versions.map(({ record }) => text(record?.value))).toEqual(['new', 'new', 'old']);
});

test('a scan at an old revision returns, in order, thousands of keys that were deleted later', async () => {
  const { store, model, write, scan, until } = await open({
    checkpointBytes: 1 << 24,
    sliceBytes: 1 << 19,
    recentBytes: 1 << 21,
  });
  const keys = Array.from({ length: 2500 }, (_, at) => `k${(at * 7919) % 2500}`);
  const revision = await write(...keys.map((key): [string, string] => [key, key]));
  for (const [from, to] of [
    [0, 1500],
    [1500, 1900],
    [1900, 2300],
  ]) {
    await write(...keys.slice(from, to).map((key): [string, undefined] => [key, undefined]));
    const view = await store.viewAt(revision);
    for (const reverse of [false, true])
      expect(await until(scan(view, reverse))).toEqual(show(model.range(revision, { start: '' }, reverse)));
    expect(await until(view.count!({ start: '' }))).toBe(keys.length);
  }
});

test('reading an unchanged key at an old revision needs no history file', async () => {
  const { world, store, write, churn, files, until } = await open();
  const revision = await write(['quiet', 'v']);
  await churn(60);
  for (const path of files()) world.disk.files.unlink(path);
  expect(text((await until((await store.viewAt(revision)).get('quiet')))?.value)).toBe('v');
});

test('a view stays readable after its revision is compacted and its memory buffers are reused', async () => {
  const { writer, store, model, write, churn, scan, files, until } = await open();
  await churn(9);
  const revision = await write(['a', 'old'], ['b', 'old']);
  await churn(30);
  await write(['a', 'new'], ['b', undefined]);
  const [view, held] = [await store.viewAt(revision), files()];
  writer.compact(writer.revision);
  await churn(60);
  expect(await until(scan(view))).toEqual(show(model.range(revision, { start: '' })));
  await view.close();
  await churn(1);
  expect(files()).not.toContain(held[1]);
  expect(writer.failures).toEqual([]);
});

test('a view that retains more than viewBytes of compacted files fails, and the files are deleted', async () => {
  const { writer, store, churn, files, until } = await open({ viewBytes: 10_000 });
  await churn(80);
  const [view, [oldest]] = [await store.viewAt(2), files()];
  writer.compact(writer.revision);
  await churn(30);
  expect(files()).not.toContain(oldest);
  await expect(until(view.get('other/0'))).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
});

test("a key's history reads only the files that can have its changes", async () => {
  const { world, writer, store, write, churn, files, until } = await open();
  const revisions = async (key: string, pageRecords?: number) => {
    const { versions, next } = await until(store.versions!(key, writer.revision, { pageBytes: 10_000, pageRecords }));
    return { revisions: versions.map(({ revision }) => revision), next };
  };
  const first = await write(['old', '1'], ['quiet', '1']);
  writer.compact(first);
  await churn(40);
  const unrelated = files().slice(0, -1);
  const second = await write(['old', '2'], ['new', '1']);
  await churn(40);
  const skipped = files().length;
  await churn(40);
  unrelated.push(...files().slice(skipped));
  expect(unrelated.length).toBeGreaterThan(6);
  for (const path of unrelated.slice(1)) world.disk.files.unlink(path);
  expect(await revisions('quiet')).toEqual({ revisions: [first] });
  expect(await revisions('old')).toEqual({ revisions: [second, first] });
  expect(await revisions('new', 1)).toEqual({ revisions: [second], next: second - 1 });
});

test('if deleted keys overflow the memory limit, old reads of other keys need no history file', async () => {
  const { world, store, model, write, churn, scan, files, until } = await open({
    undoBytes: 160_000,
    sliceBytes: 1 << 20,
  });
  const long = (prefix: string, at: number): string => `${prefix}/${at}`.padEnd(60, '.');
  const batch = (prefix: string) => Array.from({ length: 300 }, (_, at) => long(prefix, at));
  await write(...batch('a').map((key): [string, string] => [key, 'v']));
  const revision = await write(['m', 'old']);
  for (let round = 0; round < 4; round++) {
    const keys = [...batch('a'), ...batch('z')];
    if (round > 0) await write(...keys.map((key): [string, string] => [key, 'v']));
    await write(...keys.map((key): [string, undefined] => [key, undefined]));
  }
  await churn(40);
  const view = await store.viewAt(revision);
  expect(await until(scan(view))).toEqual(show(model.range(revision, { start: '' })));
  for (const path of files()) world.disk.files.unlink(path);
  expect(await until(view.count!({ start: 'm' }))).toBe(1);
  expect(await until(view.get('absent'))).toBeUndefined();
});

test('if deleted keys slightly overflow the memory limit, an old read rescans only some files', async () => {
  const { world, store, write, churn, files, until } = await open({ undoBytes: 275_000, sliceBytes: 1 << 20 });
  const batches = Array.from({ length: 6 }, (_, first) =>
    Array.from({ length: 400 }, (_, at) => `k/${6 * at + first}`.padEnd(60, '.')),
  );
  let revision = 0;
  for (const keys of batches) revision = await write(...keys.map((key): [string, string] => [key, 'v']));
  const older = files().length;
  for (const keys of batches) await write(...keys.map((key): [string, undefined] => [key, undefined]));
  await churn(40);
  const view = await store.viewAt(revision);
  expect(await until(view.count!({ start: 'k', end: 'l' }))).toBe(2400);
  for (const path of files().slice(older + 4)) world.disk.files.unlink(path);
  for (let again = 0; again < 2; again++) expect(await until(view.count!({ start: 'k', end: 'l' }))).toBe(2400);
});

test('a frequently written key has the right value at every revision, among rarely written keys', async () => {
  const limits = { checkpointBytes: 1 << 24, checkpointOperations: 1e6, sliceBytes: 1 << 19, recentBytes: 1 << 21 };
  const { store, write, until } = await open(limits);
  const versions = new Map<number, string>();
  for (let at = 0, value = ''; at < 120; at++) {
    const isHot = at % 40 < 25;
    if (isHot) value = `${at}`;
    versions.set(await write(isHot ? ['hot', value] : [`cold/${at % 3}`, 'v']), value);
  }
  for (const [revision, value] of versions)
    expect(text((await until((await store.viewAt(revision)).get('hot')))?.value)).toBe(value);
});

test('a physical compaction does not wait for a view whose revision a later compaction removed', async () => {
  const { writer, store, churn, until } = await open();
  await churn(40);
  const { revision } = writer;
  await churn(40);
  const view = await store.viewAt(revision);
  writer.compact(writer.revision);
  store.logDurable(writer.index);
  await until(store.deleteCompacted(revision - 1));
  await expect(until(view.get('other/0'))).rejects.toMatchObject({ code: 'ERR_COMPACTED' });
});

test('history files stay open after a read until the next maintenance tick or their deletion', async () => {
  const { world, writer, store, write, churn, until } = await open();
  const revision = await write(['a', 'old'], ['b', 'old']);
  await write(['a', 'new'], ['b', 'new']);
  await churn(60);
  const idle = world.disk.openFiles;
  const read = async (key: string): Promise<number> => {
    const view = await store.viewAt(revision);
    expect(text((await until(view.get(key)))?.value)).toBe('old');
    await view.close();
    return world.disk.openFiles - idle;
  };
  expect(await read('a')).toBe(1);
  store.look!();
  await world.schedule.drain();
  expect(world.disk.openFiles).toBeLessThanOrEqual(idle);
  await read('b');
  const withKept = world.disk.openFiles;
  writer.compact(writer.revision);
  store.logDurable(writer.index);
  await until(store.deleteCompacted(writer.revision));
  expect(world.disk.openFiles).toBeLessThan(withKept);
});

test('concurrent reads at an old revision load at most three large changes at a time', async () => {
  const { world, store, write, churn, until } = await open({ undoBytes: 80_000, sliceBytes: 1 << 20 });
  const keys = Array.from({ length: 12 }, (_, at) => `k${at}`);
  const revision = await write(...keys.map((key): [string, string] => [key, 'old']));
  await write(...keys.map((key): [string, string] => [key, 'x'.repeat(9_000)]));
  await churn(40);
  const view = await store.viewAt(revision);
  await until(view.count!({ start: '' }));
  const allocations = vi.spyOn(Buffer, 'allocUnsafe');
  onTestFinished(() => allocations.mockRestore());
  const reads = Promise.all(keys.map((key) => view.get(key)));
  const ended: unknown[] = [];
  reads.then(ended.push.bind(ended), ended.push.bind(ended));
  let most = 0;
  while (ended.length === 0) {
    world.schedule.step();
    allocations.mockClear();
    await settled();
    most = Math.max(most, allocations.mock.calls.filter(([size]) => size > 9_000).length);
  }
  expect((await reads).map((record) => text(record?.value))).toEqual(keys.map(() => 'old'));
  expect(most).toBe(3);
});
