import { expect, test, vi } from 'vitest';
import { initialState } from '../src/checkpoint/checkpoint-record.js';
import { allChanges, bytes, tinyLimits, World, Writer } from './fixture.js';
import type { RevisionEvents } from '../src/types.js';

/** History is written early from 5,000 bytes on. */
const limits = { ...tinyLimits, checkpointBytes: 40_000, checkpointOperations: 360 };
const first = initialState.revision + 1;

async function begin(seed = 1) {
  const world = new World(seed);
  const writer = new Writer(await world.open(limits));
  const changes: RevisionEvents[] = [];
  return {
    world,
    writer,
    changes,
    /** Each change has about 520 bytes of history. */
    async write(count: number) {
      for (let at = 0; at < count; at++) {
        changes.push(writer.apply([[`key-${writer.index % 3}`, bytes(String(writer.index).padEnd(200, '.'))]])!);
        writer.store.logDurable(writer.index);
        await world.schedule.drain();
      }
    },
    read: (from = first) => world.schedule.until(allChanges(writer.store, from, writer.revision)),
    files: () => world.disk.files.readdir('/data/store-1').filter((name) => name.endsWith('.history')),
    async restart() {
      await world.crash();
      writer.adopt(await world.open(limits));
      changes.length = writer.revision - initialState.revision;
    },
  };
}

/** Values that were read from a file are Buffers or views. */
const plain = (changes: readonly RevisionEvents[]) =>
  changes.map(({ revision, events }) => [revision, events.map((e) => [e.key, e.after?.crc32c, e.before?.crc32c])]);

test('history moves from memory to files before a checkpoint is due, and stays readable', async () => {
  const { writer, changes, write, read } = await begin();
  await write(150);
  expect(writer.checkpoints).toEqual([]);
  expect(writer.store.recentFrom).toBeGreaterThan(130);
  expect(plain(await read())).toEqual(plain(changes));
  await write(50);
  expect(writer.checkpoints.length).toBe(1);
  expect(plain(await read())).toEqual(plain(changes));
});

test('a crash discards history that no checkpoint references, and keeps the rest', async () => {
  const { world, writer, changes, write, read, files, restart } = await begin();
  await write(33);
  await world.schedule.until(writer.store.checkpointNow());
  const kept = files();
  await write(60);
  expect(files().length).toBeGreaterThan(kept.length);
  await restart();
  expect([writer.index, files()]).toEqual([33, kept]);
  await write(60);
  await world.schedule.until(writer.store.checkpointNow());
  await restart();
  expect(writer.index).toBe(93);
  expect(plain(await read())).toEqual(plain(changes));
});

test('a snapshot does not include history that was written after its checkpoint', async () => {
  const { world, writer, write } = await begin();
  await write(33);
  await world.schedule.until(writer.store.checkpointNow());
  const size = async (): Promise<number> => {
    const { source } = await world.schedule.until(writer.store.openSnapshot());
    await world.schedule.until(source.close());
    return source.size;
  };
  const before = await size();
  await write(60);
  expect(await size()).toBe(before);
});

test('compaction counts and deletes history files that were written ahead of a checkpoint', async () => {
  const { world, writer, write, files } = await begin();
  await write(100);
  expect(writer.store.historyFrom(10_000)).toBeGreaterThan(60);
  writer.compact(writer.revision);
  writer.store.logDurable(writer.index);
  await world.schedule.until(writer.store.deleteCompacted(writer.revision));
  expect(files().length).toBe(1);
});

test('history stays in memory on a nearly full disk, and moves to files again after a checkpoint', async () => {
  const { world, writer, changes, write, read, files } = await begin();
  const background: { freeBytes?: unknown } = world.disk.background;
  background.freeBytes = (_path: string, done: (error: undefined, bytes: number) => void) => done(undefined, 100_000);
  await write(40);
  expect([files(), writer.store.recentFrom]).toEqual([[], first]);
  background.freeBytes = undefined;
  await write(80);
  expect(writer.checkpoints.length).toBe(1);
  expect(writer.store.recentFrom).toBeGreaterThan(100);
  expect(plain(await read())).toEqual(plain(changes));
});

test('a history write that fails on a full disk loses neither its own changes nor earlier ones', async () => {
  const { world, writer, changes, write, read, restart } = await begin();
  await write(25);
  const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  const failing = vi.spyOn(world.disk.background, 'write').mockImplementation((...given) => given[3](full));
  await write(15);
  await world.schedule.until(writer.store.checkpointNow());
  expect(writer.store.noSpace?.code).toBe('ERR_NO_SPACE');
  expect(plain(await read())).toEqual(plain(changes));
  failing.mockRestore();
  await world.schedule.until(writer.store.checkpointNow());
  await restart();
  expect([writer.index, writer.failures]).toEqual([40, []]);
  expect(plain(await read())).toEqual(plain(changes));
});

test('a change after a revision jump survives a restart, although the last history file was deleted', async () => {
  const { world, writer, changes, write, read } = await begin();
  const checkpoint = () => world.schedule.until(writer.store.checkpointNow());
  await write(1);
  await checkpoint();
  writer.revision += 1_000;
  writer.compact(writer.revision);
  writer.store.logDurable(writer.index);
  await checkpoint();
  await write(1);
  await checkpoint();
  await world.schedule.until(writer.store.close());
  writer.adopt(await world.open(limits));
  expect(plain(await read(writer.revision))).toEqual(plain(changes.slice(1)));
});

test('a full disk does not make a checkpoint delete compacted files a second time', async () => {
  const { world, writer, write } = await begin();
  await write(20);
  writer.compact(writer.revision);
  await write(1);
  await world.schedule.until(writer.store.deleteCompacted(writer.compactRevision));
  const full = Object.assign(new Error('no space left on device'), { code: 'ENOSPC' });
  vi.spyOn(world.disk.background, 'write').mockImplementation((...given) => given[3](full));
  await write(1);
  await world.schedule.until(writer.store.checkpointNow());
  expect([writer.store.noSpace?.code, writer.failures]).toEqual(['ERR_NO_SPACE', []]);
});

/** Stores values of 6,000 bytes and checkpoints them. Deleting one is a small entry with much history. */
async function withLargeValues(count: number) {
  const world = new World(1);
  const writer = new Writer(await world.open({ ...limits, checkpointOperations: 200_000 }));
  const apply = async (at: number, value?: Uint8Array): Promise<void> => {
    writer.apply([[`key-${at}`, value]]);
    writer.store.logDurable(writer.index);
    await world.schedule.drain();
  };
  for (let at = 0; at < count; at++) await apply(at, new Uint8Array(6_000));
  await world.schedule.until(writer.store.checkpointNow());
  writer.checkpoints.length = 0;
  return { world, writer, remove: (at: number) => apply(at) };
}

test('history that was written to disk early still counts toward triggering a checkpoint', async () => {
  const { writer, remove } = await withLargeValues(30);
  for (let at = 0; at < 30; at++) await remove(at);
  expect(writer.checkpoints.length).toBe(1);
});

test('deleting one large value makes enough history for an idle store to write a checkpoint', async () => {
  const { world, writer, remove } = await withLargeValues(2);
  await remove(0);
  for (let tick = 0; tick < 4; tick++) writer.store.look?.();
  await world.schedule.drain();
  expect(writer.checkpoints.length).toBe(1);
});
