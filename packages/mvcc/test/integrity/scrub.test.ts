import { SeededRandom } from '@coterie/raft/testing';
import { CoterieError } from '@coterie/errors';
import { expect, test } from 'vitest';
import { ContentSum, type FileStep, type FileWalk } from '@coterie/store';
import { Scrub, type ScrubStep } from '../../src/integrity/scrub.js';
import { World, Writer, bytes } from '../../../store/test/fixture.js';

const corrupt = { code: 'ERR_CORRUPT' };

/** A store that is written to, the sum that apply keeps of it, and a scrub of it. */
class Scrubbed {
  readonly world: World;
  readonly writer: Writer;
  content = new ContentSum();
  /** The files that hold the keys. By default there are none. */
  files: (() => FileWalk) | undefined;
  readonly scrub: Scrub;

  constructor(world: World, writer: Writer) {
    this.world = world;
    this.writer = writer;
    this.scrub = new Scrub({
      store: {
        view: () => writer.store.view(),
        changes: (...given) => writer.store.changes(...given),
        files: () => this.files?.(),
      },
      content: () => this.content,
      revision: () => writer.revision,
      compactRevision: () => writer.compactRevision,
    });
  }

  static async make(seed = 1): Promise<Scrubbed> {
    const world = new World(seed);
    return new Scrubbed(world, new Writer(await world.open()));
  }

  put(key: string, value: Uint8Array | undefined): void {
    const change = this.writer.apply([[key, value]]);
    this.writer.store.logDurable(this.writer.index);
    if (change === undefined) return;
    for (const event of change.events) this.content.change(event);
    this.scrub.applied(change);
  }

  step(): Promise<ScrubStep | undefined> {
    return this.world.schedule.until(this.scrub.step());
  }

  /** @returns the slices of one round, without those that did nothing */
  async round(): Promise<readonly ScrubStep[]> {
    const steps: ScrubStep[] = [];
    for (let tries = 0; tries < 2_000 && steps.at(-1)?.roundEnded !== true; tries++) {
      const step = await this.step();
      if (step !== undefined) steps.push(step);
    }
    expect(steps.at(-1)?.roundEnded).toBe(true);
    return steps;
  }

  async restart(): Promise<void> {
    await this.world.schedule.drain();
    await this.world.schedule.until(this.writer.store.close());
    this.writer.adopt(await this.world.open());
    this.scrub.restart();
  }
}

/** Big values, so that the keys take several slices. */
async function filled(): Promise<Scrubbed> {
  const scrubbed = await Scrubbed.make();
  for (let at = 0; at < 60; at++) {
    scrubbed.put(`key-${String(at % 40).padStart(2, '0')}`, bytes(`${at} `.repeat(6_000)));
    await scrubbed.world.schedule.drain();
  }
  return scrubbed;
}

test('a scrub round reads all keys and all history, in slices', async () => {
  const scrubbed = await filled();
  for (let round = 0; round < 2; round++) {
    const steps = await scrubbed.round();
    const keys = steps.filter(({ part }) => part === 'keys');
    expect(keys.length).toBeGreaterThan(3);
    expect(keys.at(-1)).toMatchObject({ done: 40, left: 0 });
    expect(steps.filter(({ part }) => part === 'history').length).toBeGreaterThan(2);
  }
});

test("a scrub reads the key store's files first, and counts them as half of its progress on keys", async () => {
  const scrubbed = await filled();
  const sizes = [1000, 0, 3000];
  scrubbed.files = () => {
    const left = [...sizes];
    return { next: async () => ({ bytes: left.shift() ?? 0, left: left.reduce((sum, bytes) => sum + bytes, 0) }) };
  };
  scrubbed.scrub.restart();
  const steps = await scrubbed.round();
  const shares = steps.filter(({ part }) => part === 'keys').map(({ done, left }) => done / (done + left));
  expect(shares.slice(0, 3)).toEqual([1 / 8, 1 / 8, 1 / 2]);
  expect(shares).toEqual([...shares].sort((a, b) => a - b));
  expect(shares.at(-1)).toBe(1);
});

test('an unreadable file fails a scrub step, unless the scrub was restarted during the read', async () => {
  const scrubbed = await filled();
  let fail!: (error: Error) => void;
  scrubbed.files = () => ({ next: () => new Promise<FileStep>((_, reject) => (fail = reject)) });
  const bad = new CoterieError('ERR_CORRUPT', { message: 'EIO' });
  scrubbed.scrub.restart();
  const late = scrubbed.scrub.step();
  scrubbed.scrub.restart();
  fail(bad);
  expect(await late).toBeUndefined();
  const step = scrubbed.scrub.step();
  fail(bad);
  await expect(step).rejects.toBe(bad);
});

test('writes before, within and after the current slice cause no false report of corruption', async () => {
  for (let seed = 1; seed <= 25; seed++) {
    const random = new SeededRandom(seed);
    const scrubbed = await Scrubbed.make(seed);
    const key = (): string => `key-${String(random.nextInt(40)).padStart(2, '0')}`;
    const write = (): void =>
      scrubbed.put(key(), random.nextInt(4) === 0 ? undefined : bytes('v'.repeat(random.nextInt(30_000))));
    for (let at = 0; at < 60; at++) write();
    for (let ended = 0, tries = 0; ended < 2 && tries < 2_000; tries++) {
      const step = scrubbed.scrub.step();
      for (let more = random.nextInt(4); more > 0; more--) {
        scrubbed.world.schedule.step();
        write();
      }
      if ((await scrubbed.world.schedule.until(step))?.roundEnded === true) ended++;
    }
  }
});

test('a record that is missing from the disk is detected by the content sum', async () => {
  const scrubbed = await filled();
  await scrubbed.restart();
  await scrubbed.round();
  const { world } = scrubbed;
  await world.schedule.until(scrubbed.writer.store.close());
  const store = await world.ordered.open('/data/store-1/kv');
  const batch = store.batch();
  batch.delete('kkey-20');
  await world.schedule.until(new Promise<unknown>((done) => batch.write({ sync: true }, done)));
  await world.schedule.until(new Promise<unknown>((done) => store.close(done)));
  scrubbed.writer.adopt(await world.open());
  await expect(scrubbed.round()).rejects.toMatchObject(corrupt);
});

test('a record that was replaced by an older version is detected by the content sum', async () => {
  const scrubbed = await filled();
  const { world, writer } = scrubbed;
  await scrubbed.restart();
  await world.schedule.until(writer.store.close());
  const store = await world.ordered.open('/data/store-1/kv');
  const old = store.getSync('kkey-20', undefined)!;
  await world.schedule.until(new Promise<unknown>((done) => store.close(done)));
  writer.adopt(await world.open());
  scrubbed.put('key-20', bytes('newer'));
  for (let at = 0; at < 3; at++) {
    scrubbed.put('key-21', bytes(`${at}`.repeat(9_000)));
    await world.schedule.drain();
  }
  await scrubbed.restart();
  await scrubbed.round();
  await world.schedule.until(writer.store.close());
  const again = await world.ordered.open('/data/store-1/kv');
  const batch = again.batch();
  batch.put('kkey-20', old);
  await world.schedule.until(new Promise<unknown>((done) => batch.write({ sync: true }, done)));
  await world.schedule.until(new Promise<unknown>((done) => again.close(done)));
  writer.adopt(await world.open());
  await expect(scrubbed.round()).rejects.toMatchObject(corrupt);
});

test('a flipped bit in a stored record or a history file fails the scrub round with ERR_CORRUPT', async () => {
  const scrubbed = await filled();
  const { world } = scrubbed;
  await scrubbed.restart();
  await scrubbed.round();
  world.ordered.flipBit('/data/store-1/kv', 'kkey-33', 999);
  await scrubbed.restart();
  await expect(scrubbed.round()).rejects.toMatchObject(corrupt);
  world.ordered.flipBit('/data/store-1/kv', 'kkey-33', 999);
  const history = world.disk.files.readdir('/data/store-1').filter((name) => name.endsWith('.history'));
  world.disk.flipBit(`/data/store-1/${history[0] ?? ''}`, 5_000);
  await scrubbed.restart();
  await expect(scrubbed.round()).rejects.toMatchObject(corrupt);
});
