import { expect, test, vi } from 'vitest';
import { openLevelStore, type Store } from '@coterie/store';
import { CheckpointRetry } from '../../src/maintenance/checkpoint-retry.js';
import { allChanges, bytes, text, tinyLimits, World, Writer } from '../../../store/test/fixture.js';

/** A store whose free disk space the test controls. */
class Member {
  readonly world = new World(3);
  free: number | Error = 1e12;
  /** How many more files its process may open. */
  files = 1000;
  asked = 0;
  writer!: Writer;

  async start(): Promise<this> {
    const { world } = this;
    const opening = openLevelStore({
      directory: '/data',
      files: world.disk.files,
      background: {
        ...world.disk.background,
        freeBytes: (path, done) => {
          expect(path.startsWith('/data/store-')).toBe(true);
          this.asked++;
          world.schedule.add(() => (typeof this.free === 'number' ? done(undefined, this.free) : done(this.free)));
        },
        mayOpen: (files) => files <= this.files,
      },
      ordered: world.ordered,
      defer: world.schedule.add,
      limits: tinyLimits,
    });
    const store = await world.schedule.until(opening);
    if ((this.writer as Writer | undefined) === undefined) this.writer = new Writer(store);
    else this.writer.adopt(store);
    return this;
  }

  get store(): Store {
    return this.writer.store;
  }

  /** Ends all shortages. */
  relieve(): void {
    this.world.disk.capacityBytes = Infinity;
    this.world.disk.saboteur = undefined;
    this.free = 1e12;
    this.files = 1000;
  }

  async settle(): Promise<void> {
    this.store.logDurable(this.writer.index);
    await this.world.schedule.drain();
  }

  async write(count: number): Promise<void> {
    for (let more = count; more > 0; more--) {
      const at = this.writer.index;
      this.writer.apply([
        [`key-${at % 9}`, bytes(`value ${at} `.repeat(40))],
        [`key-${(at + 4) % 9}`, undefined],
      ]);
      await this.settle();
    }
  }

  get histories(): readonly string[] {
    return this.world.disk.paths.filter((path) => path.endsWith('.history'));
  }

  /** Everything a reader can see of a state, history included. */
  async seen(): Promise<unknown> {
    const { store, world } = this;
    const found = await world.schedule.until(
      allChanges(store, store.recovered().compactRevision, this.writer.revision, 1_000),
    );
    const changes = found.map(({ revision, events }) => [
      revision,
      events.map(({ key, after }) => [key, text(after?.value)]),
    ]);
    return { changes, hash: await world.schedule.until(store.contentHash()) };
  }
}

const full = [
  { what: 'no disk space for the history file', fill: (member: Member) => (member.world.disk.capacityBytes = 1) },
  { what: 'no disk space for the LevelDB batch', fill: (member: Member) => (member.free = 16 * 1024 * 1024) },
  { what: 'no file descriptors for LevelDB', fill: (member: Member) => (member.files = 3) },
  {
    what: 'no file descriptor for history',
    fill: ({ world: { disk } }: Member) => {
      disk.saboteur = (operation, path) =>
        operation === 'open' && !disk.paths.includes(path) ? { kind: 'error', code: 'EMFILE' } : undefined;
    },
  },
];

test.each(full)(
  'with $what, a checkpoint is abandoned, and a retry succeeds once the shortage ends',
  async ({ what, fill }) => {
    const member = await new Member().start();
    await member.write(20);
    const before = member.store.recovered();
    const named = member.histories;
    expect(before.appliedIndex).toBeGreaterThan(0);
    fill(member);
    await member.write(60);
    const { store, writer, world } = member;
    expect(store.noSpace).toMatchObject({ code: 'ERR_NO_SPACE' });
    const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
    new CheckpointRetry({ noSpace: store.noSpace, retryCheckpoint: () => undefined }, logger).tick();
    expect(logger.error.mock.calls[0]![1]).toContain(what.includes('descriptor') ? 'file descriptors' : 'disk is full');
    expect(store.recovered()).toBe(before);
    expect(writer.failures).toEqual([]);
    expect(store.overloaded).toBe(true);
    // A full disk must not count as stalled: if all disks were full, no member could lead, read or add a member.
    expect(store.diskWait).toBeUndefined();
    // The failed attempt has freed its disk space, and the earlier data is intact.
    expect(member.histories).toEqual(named);
    const seen = await member.seen();

    // The store does not retry by itself, and a retry fails while the shortage lasts.
    store.retryCheckpoint();
    await member.settle();
    expect(store.noSpace).toBeDefined();
    expect(writer.failures).toEqual([]);
    member.relieve();
    store.retryCheckpoint();
    await member.settle();
    expect(store.noSpace).toBeUndefined();
    await member.write(1);
    await world.schedule.until(store.checkpointNow());
    expect(store.overloaded).toBe(false);
    expect(store.recovered().appliedIndex).toBe(writer.index);
    expect(writer.failures).toEqual([]);

    const after = await member.seen();
    expect(after).not.toEqual(seen);
    await world.crash();
    await member.start();
    expect(await member.seen()).toEqual(after);
  },
);

test.each(full)('with $what, a crash or close keeps the previous checkpoint', async ({ fill }) => {
  for (const end of ['crash', 'close'] as const) {
    const member = await new Member().start();
    await member.write(20);
    const { appliedIndex } = member.store.recovered();
    fill(member);
    await member.write(60);
    if (end === 'crash') await member.world.crash();
    else await member.world.schedule.until(member.store.checkpointNow().then(() => member.store.close()));
    member.relieve();
    await member.start();
    expect(member.store.recovered().appliedIndex).toBe(appliedIndex);
    expect(member.writer.failures).toEqual([]);
  }
});

test('a checkpoint also requires free space for LevelDB to rewrite the stored data', async () => {
  const MiB = 1024 * 1024;
  const member = await new Member().start();
  for (let i = 0; i < 12; i++) {
    member.writer.apply([[`large-${i}`, new Uint8Array(MiB)]]);
    await member.settle();
  }
  member.free = 24 * MiB;
  await member.write(60);
  expect(member.store.noSpace?.message).toMatch(/a checkpoint needs 2\d{7}$/);
  member.free = 32 * MiB;
  member.store.retryCheckpoint();
  await member.settle();
  expect(member.store.noSpace).toBeUndefined();
  expect(member.writer.failures).toEqual([]);
});

test('a checkpoint is written if the free space cannot be determined', async () => {
  const member = await new Member().start();
  member.free = new Error('EINVAL');
  await member.write(20);
  expect(member.asked).toBeGreaterThan(0);
  expect(member.store.recovered().appliedIndex).toBeGreaterThan(0);
});

test('an I/O error while writing history stops the store with ERR_STORAGE', async () => {
  const member = await new Member().start();
  await member.write(20);
  const { background } = member.world.disk;
  background.write = (_file, _bytes, _position, done) => {
    member.world.schedule.add(() => done(Object.assign(new Error('EIO'), { code: 'EIO' })));
  };
  await member.world.schedule.until(member.store.close());
  await member.start();
  await member.write(60);
  expect(member.writer.failures).toMatchObject([{ code: 'ERR_STORAGE' }]);
});

test('checkpoint retries back off from 1 to 32 ticks, and log only the failure and the recovery', () => {
  const said: string[] = [];
  const logger = {
    debug: () => undefined,
    info: (_: object, message: string) => void said.push(`info ${message}`),
    warn: () => undefined,
    error: (_: object, message: string) => void said.push(`error ${message}`),
  };
  let look = 0;
  const tries: number[] = [];
  const machine = { noSpace: undefined as never, retryCheckpoint: () => void tries.push(look) };
  const keeper = new CheckpointRetry(machine, logger);
  keeper.tick();
  expect(said).toEqual([]);
  machine.noSpace = new Error('full') as never;
  for (look = 1; look <= 130; look++) keeper.tick();
  expect(tries).toEqual([1, 3, 7, 15, 31, 63, 95, 127]);
  machine.noSpace = undefined as never;
  keeper.tick();
  expect(said).toMatchObject([expect.stringContaining('error the disk is full'), expect.stringContaining('info')]);
  machine.noSpace = new Error('full') as never;
  tries.length = 0;
  for (look = 1; look <= 3; look++) keeper.tick();
  expect(tries).toEqual([1, 3]);
});
