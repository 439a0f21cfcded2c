import { expect, test } from 'vitest';
import { World, Writer, bytes } from './fixture.js';

/**
 * Early thresholds: 100 changes and entries or 125,000 bytes if keys repeat; 10 or 15,625 bytes if the store is idle.
 */
const limits = { checkpointOperations: 2_000, checkpointBytes: 1_000_000, recentBytes: 40_000, sliceBytes: 4_000 };

async function begin(
  seed: number,
): Promise<{ world: World; writer: Writer; look: (times?: number) => Promise<number> }> {
  const world = new World(seed);
  const writer = new Writer(await world.open(limits));
  /** Runs this many maintenance ticks. @returns the number of checkpoints so far */
  const look = async (times = 1): Promise<number> => {
    for (; times > 0; times--) {
      writer.store.look?.();
      writer.store.logDurable(writer.index);
      await world.schedule.drain();
    }
    return writer.store.statistics.checkpoints;
  };
  return { world, writer, look };
}

test('many changes to few keys trigger an early checkpoint, but single changes to many keys do not', async () => {
  const { writer, look } = await begin(1);
  for (let at = 0; at < 49; at++) writer.apply([[`key-${at % 6}`, bytes('value')]]);
  expect(await look()).toBe(0);
  for (let at = 0; at < 2; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  expect(await look()).toBe(1);
  for (let at = 0; at < 200; at++) writer.apply([[`other-${at}`, bytes('value')]]);
  expect(await look()).toBe(1);
  // Large values trigger a checkpoint after fewer changes.
  for (let at = 0; at < 2_000; at++) writer.apply([[`other-${at}`, bytes('value')]]);
  expect(await look()).toBe(2);
  for (let at = 0; at < 40; at++) writer.apply([['large', new Uint8Array(4_000)]]);
  expect(await look()).toBe(3);
  expect(writer.failures).toEqual([]);
});

test('a store checkpoints once when it becomes idle, unless its backlog is tiny', async () => {
  const { writer, look } = await begin(2);
  for (let at = 0; at < 8; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  expect(await look(3)).toBe(0);
  writer.entryApplied();
  expect(await look(3)).toBe(0);
  expect(await look()).toBe(1);
  expect(writer.store.recovered()).toMatchObject({ appliedIndex: writer.index });
  expect(await look(10)).toBe(1);
  // Fewer than ten changes and entries, which would not slow a restart.
  for (let at = 0; at < 4; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  expect(await look(10)).toBe(1);
});

test('a large lease table raises the threshold for early checkpoints', async () => {
  const { writer, look } = await begin(3);
  const state = writer.state.bind(writer);
  writer.state = () => ({ ...state(), leases: new Uint8Array(50_000) });
  for (let at = 0; at < 100; at++) writer.apply([['key', bytes('value')]]);
  expect(await look()).toBe(1);
  for (let at = 0; at < 100; at++) writer.apply([['key', bytes('value')]]);
  expect(await look()).toBe(1);
  for (let at = 0; at < 900; at++) writer.apply([['key', bytes('x'.repeat(200))]]);
  expect(await look()).toBe(2);
});

test('an idle store drops checkpointed changes from memory, and still reads them from files', async () => {
  const { world, writer, look } = await begin(4);
  for (let at = 0; at < 300; at++) writer.apply([['key', bytes('x'.repeat(100))]]);
  expect(await look()).toBe(1);
  const before = writer.store.recentFrom;
  expect(writer.revision - before).toBeGreaterThan(100);
  await look(3);
  expect(writer.revision - writer.store.recentFrom).toBeLessThan(50);
  expect(writer.revision - writer.store.recentFrom).toBeGreaterThan(10);
  const found: number[] = [];
  while (found.length < 299) {
    const from = (found.at(-1) ?? 2) + 1;
    const read = new Promise<void>((resolve) => {
      writer.store.changes(from, 10_000, (error, changes) => {
        expect(error).toBeUndefined();
        found.push(...changes.map(({ revision }) => revision));
        resolve();
      });
    });
    await world.schedule.until(read);
  }
  expect(found.at(-1)).toBe(writer.revision);
});

test('under light load, a store checkpoints early only if its changes outnumber its keys', async () => {
  const { writer, look } = await begin(5);
  const slowly = async (looks: number): Promise<number> => {
    for (let at = 0; at < looks; at++) {
      for (const key of ['a', 'b']) writer.apply([[key, bytes('value')]]);
      await look();
    }
    return look(0);
  };
  expect(await slowly(4)).toBe(0);
  expect(await slowly(1)).toBe(1);
  expect(await slowly(5)).toBe(2);
  for (let at = 0; at < 200; at++) writer.apply([[`other-${at}`, bytes('value')]]);
  expect(await slowly(20)).toBe(2);
});

test('a burst of writes is checkpointed even if a trickle of entries keeps the store from idling', async () => {
  const { writer, look } = await begin(6);
  for (let at = 0; at < 600; at++) writer.apply([[`key-${at}`, bytes('value')]]);
  const seen: number[] = [];
  for (let at = 0; at < 30; at++) {
    writer.entryApplied();
    seen.push(await look());
  }
  expect([seen[8], seen[9], seen[29]]).toEqual([0, 1, 1]);
});
