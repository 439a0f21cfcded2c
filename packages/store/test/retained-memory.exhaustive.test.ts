import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { ClassicLevel } from 'classic-level';
import { expect, onTestFinished, test } from 'vitest';
import { ChangeIndex } from '../src/history/change-index.js';
import { BatchPool, type LevelBatch } from '../src/level/batch-pool.js';
import type { Level } from '../src/level/classic-page.js';
import { Layers } from '../src/memory/layers.js';
import type { StoreView } from '../src/types.js';
import { World, Writer, bytes } from './fixture.js';
import { Member, open, readAll, send, sender } from './snapshot-member.js';

const fresh = temporaryPaths();

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

/** Not a spy, which would retain its results. */
function trackFrozen(): WeakRef<object>[] {
  const frozen: WeakRef<object>[] = [];
  const freeze = Reflect.get(Layers.prototype, 'freeze');
  Layers.prototype.freeze = function (image) {
    const memtable = freeze.call(this, image);
    frozen.push(new WeakRef(memtable));
    return memtable;
  };
  onTestFinished(() => void (Layers.prototype.freeze = freeze));
  return frozen;
}

async function expectFreed(references: readonly WeakRef<object>[]): Promise<void> {
  // The optimizing compiler can refer to an object while it works in the background.
  const retained = async (): Promise<number> => {
    await setImmediate();
    gc();
    return references.filter((reference) => reference.deref() !== undefined).length;
  };
  await expect.poll(retained, { timeout: 10_000 }).toBe(0);
}

const cases = [0, 1].flatMap((age) =>
  ['before', 'during'].flatMap((opened) => [1, 3].map((checkpoints) => [opened, checkpoints, age] as const)),
);

test.each(cases)(
  'closed views retain no memtable of an idle store (opened %s each of %i checkpoint(s), %i revision(s) back)',
  async (opened, checkpoints, age) => {
    const frozen = trackFrozen();
    const world = new World(1);
    const writer = new Writer(await world.open());
    const { store } = writer;
    async function readAcrossCheckpoints(): Promise<void> {
      const views: Promise<StoreView>[] = [];
      for (let at = 0; at < checkpoints; at++) {
        for (const key of ['a', 'b']) writer.apply([[key, bytes(`value ${at}`)]]);
        store.logDurable(writer.index);
        if (opened === 'before') views.push(store.viewAt(writer.revision - age));
        const checkpoint = store.checkpointNow();
        if (opened === 'during') views.push(store.viewAt(writer.revision - age));
        await checkpoint;
      }
      for (const view of await Promise.all(views)) {
        expect(await view.get('a')).toBeDefined();
        await view.close();
      }
    }
    await world.schedule.until(readAcrossCheckpoints());
    await world.schedule.drain();
    expect(frozen).toHaveLength(checkpoints);
    await expectFreed(frozen);
    await world.schedule.until(store.close());
  },
);

test('the indexes of compacted history files are garbage collected', async () => {
  const sealed: WeakRef<object>[] = [];
  const seal = Reflect.get(ChangeIndex.prototype, 'seal');
  ChangeIndex.prototype.seal = function () {
    sealed.push(new WeakRef(this));
    seal.call(this);
  };
  onTestFinished(() => void (ChangeIndex.prototype.seal = seal));
  const world = new World(1);
  const writer = new Writer(await world.open());
  const { store } = writer;
  async function checkpoint(): Promise<void> {
    for (let at = 0; at < 40; at++) writer.apply([['a', bytes('value'.repeat(20))]]);
    store.logDurable(writer.index);
    await store.checkpointNow();
  }
  async function readAndCompact(): Promise<void> {
    await checkpoint();
    const view = await store.viewAt(5);
    expect(await view.get('a')).toMatchObject({ modRevision: 5 });
    await view.close();
    writer.compact(writer.revision);
    await checkpoint();
  }
  await world.schedule.until(readAndCompact());
  await world.schedule.drain();
  expect(sealed).not.toHaveLength(0);
  await expectFreed(sealed);
  await world.schedule.until(store.close());
});

test('the sink that received a snapshot is garbage collected after the installation', async () => {
  const from = await sender();
  const opened = await open(from);
  const content = await readAll(from, opened);
  const to = await new Member(2).start();
  async function install(): Promise<WeakRef<object>> {
    const sink = await to.run(to.store.receiveSnapshot(opened.meta));
    await send(to, sink, content);
    await to.run(sink.commit());
    to.store.installSnapshot(opened.meta);
    return new WeakRef(sink);
  }
  const sink = await install();
  await to.world.schedule.drain();
  await expectFreed([sink]);
  await to.run(to.store.close());
});

test('the last written batch of an idle store is garbage collected', async () => {
  const level: Level = new ClassicLevel(fresh());
  await level.open();
  onTestFinished(() => level.close());
  const pool = new BatchPool(level);
  const written = new WeakRef<LevelBatch>(pool.acquire());
  await written.deref()!.write();
  pool.release(written.deref()!);
  await expectFreed([written]);
  expect(pool.acquire()).toHaveLength(0);
});
