import type { BackgroundFiles } from '@coterie/wal';
import { expect, test } from 'vitest';
import type { StoreView } from '../src/types.js';
import { World, Writer, bytes, text, tinyLimits } from './fixture.js';

/** Old views stay exact while checkpoints overwrite the disk, and their before-images are freed afterwards. */

type Contents = readonly (readonly [key: string, value: string | undefined])[];

/** Keys that are prefixes of each other, with the characters that the spill escapes. */
const keys = ['a', 'a\0', 'a\0\0', 'a\0\x01', 'a\x01', 'ab', 'b', 'b\0\x00000000000001', 'c', 'd', '\xff', '\xff\xff'];

class Scene {
  readonly live = new Map<string, string>();
  freeBytes = Infinity;
  #count = 0;

  private constructor(
    readonly world: World,
    readonly writer: Writer,
  ) {}

  static async open(seed: number): Promise<Scene> {
    const world = new World(seed);
    const scene = new Scene(world, new Writer(await world.open({ ...tinyLimits, sliceBytes: 100 })));
    const freeBytes: BackgroundFiles['freeBytes'] = (_, done) =>
      world.schedule.add(() => done(undefined, scene.freeBytes));
    Object.assign(world.disk.background, { freeBytes });
    await scene.overwrite(keys);
    return scene;
  }

  change(key: string, deleted = false): void {
    const value = `value ${++this.#count}`.padEnd(80, '.');
    if (deleted) this.live.delete(key);
    else this.live.set(key, value);
    this.writer.apply([[key, deleted ? undefined : bytes(value)]]);
    this.writer.store.logDurable(this.writer.index);
  }

  async overwrite(changed: readonly string[], deleted = false): Promise<void> {
    for (const key of changed) this.change(key, deleted);
    await this.world.schedule.until(this.writer.store.checkpointNow());
    await this.world.schedule.drain();
  }

  pin(): { readonly view: StoreView; readonly contents: Contents } {
    return { view: this.writer.store.view(), contents: [...this.live].sort(([a], [b]) => (a < b ? -1 : 1)) };
  }

  scan(view: StoreView, reverse = false): Promise<Contents> {
    return this.world.schedule.until(scan(view, reverse));
  }

  get spilled(): number {
    return [...this.world.ordered.records()].filter(({ directory }) => directory.endsWith('/spill')).length;
  }
}

async function scan(view: StoreView, reverse: boolean, start = '', end?: string): Promise<Contents> {
  const found: Contents[number][] = [];
  const range = end === undefined ? { start } : { start, end };
  for await (const page of view.scan({ range, reverse, pageBytes: 200 }))
    found.push(...page.map(({ key, record }) => [key, text(record.value)] as const));
  return reverse ? found.reverse() : found;
}

test.each([1, 2, 3])('a view keeps its contents at every step of later checkpoints (seed %i)', async (seed) => {
  const scene = await Scene.open(seed);
  const { random, schedule } = scene.world;
  const pinned: ReturnType<Scene['pin']>[] = [];
  let mostSpilled = 0;
  for (let round = 0; round < 120; round++) {
    for (let more = random.nextInt(8); more > 0; more--)
      scene.change(keys[random.nextInt(keys.length)]!, random.nextInt(3) === 0);
    scene.writer.store.checkpointSoon();
    if (pinned.length === 0 || random.nextInt(3) === 0) pinned.push(scene.pin());
    const { view, contents } = pinned[random.nextInt(pinned.length)]!;
    const [start, end] = [keys[random.nextInt(6)]!, random.nextInt(2) === 0 ? undefined : keys[4 + random.nextInt(8)]];
    const expected = contents.filter(([key]) => key >= start && (end === undefined || key < end));
    expect(await schedule.until(scan(view, random.nextInt(2) === 0, start, end))).toEqual(expected);
    const records = await schedule.until(Promise.all(keys.map((key) => view.get(key))));
    expect(records.map((record) => text(record?.value))).toEqual(keys.map((key) => new Map(contents).get(key)));
    if (pinned.length > 5) await pinned.splice(random.nextInt(pinned.length), 1)[0]!.view.close();
    mostSpilled = Math.max(mostSpilled, scene.spilled);
  }
  expect(mostSpilled).toBeGreaterThan(keys.length);
  expect(scene.writer.failures).toEqual([]);
});

test('a checkpoint saves overwritten values only while an older view is open, and once per key', async () => {
  const scene = await Scene.open(1);
  await scene.overwrite(keys);
  expect(scene.spilled).toBe(0);
  const { view, contents } = scene.pin();
  for (const deleted of [false, true, false, true]) await scene.overwrite(keys, deleted);
  expect(scene.spilled).toBe(keys.length);
  expect(await scene.scan(view)).toEqual(contents);
  expect(await scene.scan(view, true)).toEqual(contents);
  await view.close();
  await scene.world.schedule.drain();
  expect(scene.spilled).toBe(0);
});

test('the before-images on disk stay bounded while one view stays open and others come and go', async () => {
  const scene = await Scene.open(1);
  const first = scene.pin();
  for (let round = 0; round < 20; round++) {
    const { view } = scene.pin();
    await scene.overwrite(keys);
    await view.close();
    expect(scene.spilled).toBeLessThanOrEqual(4 * keys.length);
  }
  expect(await scene.scan(first.view)).toEqual(first.contents);
});

test('if the storage for before-images cannot be opened, the old view fails but the store keeps running', async () => {
  const scene = await Scene.open(1);
  const { view } = scene.pin();
  scene.world.ordered.saboteur = (operation) => (operation === 'open' ? { kind: 'error', code: 'EIO' } : undefined);
  await scene.overwrite(keys);
  await expect(scene.scan(view)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  await expect(scene.world.schedule.until(view.get('a'))).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  scene.world.ordered.saboteur = undefined;
  const later = scene.pin();
  await scene.overwrite(keys);
  expect(await scene.scan(later.view)).toEqual(later.contents);
  expect(scene.writer.failures).toEqual([]);
});

test('on a full disk, before-images are deleted, and only the views that need them fail', async () => {
  const scene = await Scene.open(1);
  const old = scene.pin();
  await scene.overwrite(keys);
  const recent = scene.pin();
  scene.freeBytes = 1_000_000;
  await scene.overwrite(keys);
  expect(scene.writer.store.noSpace).toMatchObject({ code: 'ERR_NO_SPACE' });
  expect(scene.spilled).toBe(0);
  await expect(scene.scan(old.view)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  scene.freeBytes = Infinity;
  await scene.overwrite(keys);
  expect(scene.writer.store.noSpace).toBeUndefined();
  expect(await scene.scan(recent.view)).toEqual(recent.contents);
});

test("an old view fails if the disk has space for a checkpoint but not for the view's before-images", async () => {
  const scene = await Scene.open(1);
  const { view } = scene.pin();
  await scene.overwrite(keys);
  // A store asks for 16 MiB beside its records, and so does the spill.
  scene.freeBytes = 20_000_000;
  await scene.overwrite(keys);
  expect([scene.writer.store.noSpace, scene.spilled]).toEqual([undefined, 0]);
  await expect(scene.scan(view)).rejects.toMatchObject({ code: 'ERR_OVERLOADED' });
  const now = scene.pin();
  expect(await scene.scan(now.view)).toEqual(now.contents);
});

test("a view's scan fails with ERR_CORRUPT if an overwritten value that was saved for it is damaged", async () => {
  const scene = await Scene.open(1);
  const { view } = scene.pin();
  await scene.overwrite(keys);
  const { directory, key } = [...scene.world.ordered.records()].find((one) => one.directory.endsWith('/spill'))!;
  scene.world.ordered.flipBit(directory, key, 400);
  await expect(scene.scan(view)).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
});

test('opening a store deletes the before-images that a crash has left on disk', async () => {
  const scene = await Scene.open(1);
  scene.pin();
  await scene.overwrite(keys);
  await scene.world.crash();
  expect(scene.spilled).toBe(keys.length);
  await scene.world.open();
  expect(scene.spilled).toBe(0);
});

test('a snapshot export that begins during a checkpoint contains all of that checkpoint or none of it', async () => {
  const scene = await Scene.open(1);
  const { store } = scene.writer;
  const exported = new Set<string>();
  for (let steps = 0; steps < 40; steps += 2) {
    const before = store.recovered().revision;
    for (const key of keys) scene.change(key);
    store.checkpointSoon();
    for (let step = 0; step < steps; step++)
      await scene.world.schedule.until(new Promise<void>(scene.world.schedule.add));
    // An export compares the sum of its records with that of the checkpoint.
    const { state, source } = await scene.world.schedule.until(store.openSnapshot());
    exported.add(state.revision === before ? 'last' : 'next');
    await scene.world.schedule.until(source.close());
    await scene.world.schedule.drain();
  }
  expect(exported).toEqual(new Set(['last', 'next']));
  expect(scene.writer.failures).toEqual([]);
});
