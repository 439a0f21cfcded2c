import { setImmediate } from 'node:timers/promises';
import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { expect, onTestFinished, test } from 'vitest';
import { Layers } from '../src/memory/layers.js';
import type { StoreView } from '../src/types.js';
import { World, Writer, bytes } from './fixture.js';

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

const cases = [0, 1].flatMap((age) =>
  ['before', 'during'].flatMap((opened) => [1, 3].map((checkpoints) => ({ age, opened, checkpoints }))),
);

test.each(cases)('closed views retain no memtable of an idle store: %o', async ({ age, opened, checkpoints }) => {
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
  // The optimizing compiler can refer to an object while it works in the background.
  const retained = async (): Promise<number> => {
    await setImmediate();
    gc();
    return frozen.filter((memtable) => memtable.deref() !== undefined).length;
  };
  await expect.poll(retained, { timeout: 10_000 }).toBe(0);
  await world.schedule.until(store.close());
});
