import { expect, test } from 'vitest';
import { settled, World, Writer, bytes } from './fixture.js';

test('diskWait changes as a prefetch reads pages, and is cleared when it finishes', async () => {
  const world = new World(1);
  const writer = new Writer(await world.open());
  for (let at = 0; at < 40; at++) writer.apply([[`key-${String(at).padStart(3, '0')}`, bytes('x'.repeat(100))]]);
  writer.store.logDurable(writer.index);
  const checkpoint = writer.store.checkpointNow();
  await world.schedule.until(checkpoint);
  await world.schedule.until(writer.store.close());
  const store = await world.open();
  expect(store.diskWait).toBeUndefined();

  let ready = false;
  const wanted = { keys: [], ranges: [{ range: { start: '' }, limit: 100 }] };
  const loaded = store.prefetch(wanted, () => {
    ready = true;
  });
  expect(loaded).toBe(false);
  const seen = new Set<number>();
  while (!ready) {
    if (store.diskWait !== undefined) seen.add(store.diskWait);
    world.schedule.step();
    await settled();
  }
  expect(seen.size).toBeGreaterThan(4);
  expect(store.diskWait).toBeUndefined();
});

test('an overloaded store pauses apply, and reports the progress of its checkpoint in diskWait', async () => {
  const world = new World(2);
  const store = await world.open();
  const writer = new Writer(store);
  let at = 0;
  while (!store.overloaded) writer.apply([[`key-${at++}`, bytes('x'.repeat(200))]]);
  const standing = store.diskWait;
  // A member that catches up keeps applying, up to a limit.
  let goesOn = 0;
  const full = at;
  while (store.hasRoom!(() => goesOn++)) writer.apply([[`key-${at++}`, bytes('x'.repeat(200))]]);
  expect(at).toBeGreaterThan(full);
  expect(at).toBeLessThan(2 * full);
  expect(standing).toBeTypeOf('number');
  await settled();
  expect(store.diskWait).toBe(standing);
  for (let turn = 0; turn < 4; turn++) {
    world.schedule.step();
    await settled();
  }
  expect(store.diskWait).not.toBe(standing);
  expect(store.overloaded).toBe(true);
  await world.schedule.drain();
  // While the checkpoint waits for the log, it does not pause apply.
  expect(goesOn).toBe(1);
  expect(store.hasRoom!(() => undefined)).toBe(true);
  writer.store.logDurable(writer.index);
  await world.schedule.drain();
  expect(store.diskWait).toBeUndefined();
});
