import { createHook } from 'node:async_hooks';
import { appendFileSync, readdirSync, readFileSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { SeededRandom } from '@coterie/raft/testing';
import { nodeBackgroundFiles, nodeFileSystem } from '@coterie/wal';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { Reclaimer } from '../src/level/system-reclaimer.js';
import { openLevelStore } from '../src/open-level-store.js';
import type { Store } from '../src/store.js';
import { everSplit } from './ever-split.js';
import { Writer } from './fixture.js';

const MiB = 2 ** 20;
const patient = { timeout: 40_000, interval: 100 };
const fresh = temporaryPaths();
afterEach(() => vi.restoreAllMocks());

/** A store on real LevelDB, and the size of each value that it must have. */
class Member {
  readonly directory = fresh();
  readonly level = join(this.directory, 'store-1', 'kv');
  readonly model = new Map<string, number>();
  store!: Store;
  #writer!: Writer;

  async open(checkpointBytes = 64 * MiB): Promise<this> {
    const ports = { files: nodeFileSystem, background: nodeBackgroundFiles, ordered: classicOrderedStores };
    const limits = { checkpointBytes, cacheBytes: 1_000 };
    const store = await openLevelStore({ ...ports, directory: this.directory, defer: setImmediate, limits });
    const writer = new Writer(store);
    const liveBytes = () => [...this.model].reduce((sum, [key, bytes]) => sum + key.length + bytes + 64, 0);
    const failed = (error: Error) => writer.failures.push(error);
    store.attach({ freeze: () => writer.state(), checkpointed: () => undefined, liveBytes, failed });
    onTestFinished(() => store.close());
    [this.store, this.#writer] = [store, writer];
    return this;
  }

  /** @param bytes undefined deletes the keys */
  async apply(keys: readonly string[], bytes?: number): Promise<void> {
    while (!this.store.hasRoom!(() => undefined)) await sleep(1);
    for (const key of keys)
      if (bytes === undefined) this.model.delete(key);
      else this.model.set(key, bytes);
    this.#writer.apply(keys.map((key) => [key, bytes === undefined ? undefined : new Uint8Array(bytes)]));
    this.#writer.compact(this.#writer.revision);
    this.store.logDurable(this.#writer.index);
  }

  async write(keys: readonly string[], bytes?: number): Promise<void> {
    for (let at = 0; at < keys.length; at += 100) await this.apply(keys.slice(at, at + 100), bytes);
    await this.store.checkpointNow();
  }

  bytes(pattern = /\.(ldb|log)$/): number {
    const names = readdirSync(this.level).filter((name) => pattern.test(name));
    return names.reduce(
      (sum, name) => sum + (statSync(join(this.level, name), { throwIfNoEntry: false })?.size ?? 0),
      0,
    );
  }

  get failures(): readonly Error[] {
    return this.#writer.failures;
  }

  async check(): Promise<void> {
    const [view, expected, found] = [this.store.view(), [...this.model].map(String).sort(), [] as string[]];
    for await (const page of view.scan({ range: { start: '' }, reverse: false, pageBytes: 64 * 1024 }))
      for (const { key, record } of page) found.push(String([key, record.value.length]));
    await view.close();
    expect(found.sort()).toEqual(expected);
    expect(this.#writer.failures).toEqual([]);
  }
}

const keys = (prefix: string, length: number) => Array.from({ length }, (_, n) => prefix + String(n).padStart(8, '0'));

test.each([
  ['tiny values, in an empty store', 'jobs/', 5_000, 0, 0],
  ['tiny values, among much live data', 'jobs/', 20_000, 0, 40],
  ['binary keys', "j\xff\n' .. '\\x41\0", 20_000, 300, 8],
  ['few large values', 'jobs/', 12, 500_000, 40],
  ['80 MB, which takes several steps', 'jobs/', 5_000, 16_000, 40],
])('the disk space of deleted keys is freed without a further write: %s', async (_, prefix, count, bytes, liveMiB) => {
  const member = await new Member().open();
  await member.write([...keys('a', liveMiB * 8), ...keys('z', liveMiB * 8)], MiB / 16);
  await member.write(keys(prefix, count), bytes);
  await member.write(keys(prefix, count));
  // The headers, indexes and filters of the live records take 0.37 %.
  await expect.poll(() => member.bytes(), patient).toBeLessThan(liveMiB * MiB * 1.004 + 20_000);
  await member.check();
  expect(everSplit(member.level).keys).toEqual([]);
});

test('overwriting large values with small ones frees their disk space', async () => {
  const member = await new Member().open();
  await member.write(keys('a', 1_500), MiB / 16);
  await member.write(keys('a', 1_500), 1);
  await expect.poll(() => member.bytes(), patient).toBeLessThan(2 * MiB);
  await member.check();
});

/** As the releases without reclamation leave it. */
async function grown(): Promise<Member> {
  const off = vi.spyOn(Reclaimer.prototype, 'start').mockReturnValue();
  const member = await new Member().open();
  await member.write(keys('a', 2_500), MiB / 16);
  await member.write(keys('a', 2_484));
  await member.store.close();
  off.mockRestore();
  rmSync(join(member.level, 'RECLAIM'), { force: true });
  return member.open();
}

test('the garbage of an earlier process is freed without any write, unless the disk is nearly full', async () => {
  const member = await grown();
  const compactions = vi.spyOn(ClassicLevel.prototype, 'compactRange');
  const full = vi.spyOn(nodeBackgroundFiles, 'freeBytes').mockImplementation((_, done) => done(undefined, 30 * MiB));
  member.store.look!();
  await expect.poll(() => full.mock.calls.length, patient).toBeGreaterThan(1);
  expect(compactions).not.toHaveBeenCalled();
  await member.check();
  full.mockRestore();
  await expect.poll(() => member.bytes(), patient).toBeLessThan(3 * MiB);
  await member.check();
});

test('closing a store that is reclaiming space waits only for the current range compaction', async () => {
  const member = await grown();
  const compactions = vi.spyOn(ClassicLevel.prototype, 'compactRange');
  member.store.look!();
  await member.store.close();
  expect(compactions.mock.calls.filter(([start]) => start !== '\0')).toHaveLength(1);
});

test.each(['an older release', 'a process that failed to compact them'])(
  'tombstones left by %s are removed after a restart',
  async (from) => {
    const member = await new Member().open();
    await member.write(keys('a', 128), MiB / 16);
    await member.write(keys('jobs/', 5_000), 0);
    const failing = vi.spyOn(ClassicLevel.prototype, 'compactRange').mockRejectedValue(new Error('not now'));
    await member.write(keys('jobs/', 5_000));
    await member.store.close();
    failing.mockRestore();
    if (from === 'an older release') rmSync(join(member.level, 'RECLAIM'), { force: true });
    (await member.open()).store.look!();
    await expect.poll(() => member.bytes(), { timeout: 20_000 }).toBeLessThan(8 * MiB * 1.004 + 20_000);
    await member.store.close();

    const compactions = vi.spyOn(ClassicLevel.prototype, 'compactRange');
    (await member.open()).store.look!();
    await member.store.close();
    expect(compactions, 'the next start has nothing to do').not.toHaveBeenCalled();
  },
);

/** Its next checkpoint reopens LevelDB. */
async function dueToReopen(): Promise<Member> {
  const member = await new Member().open(MiB / 2);
  for (const prefix of ['a', 'b']) await member.write(keys(prefix, 20), MiB / 16);
  appendFileSync(join(member.level, 'LOG'), ' '.repeat(MiB));
  return member;
}

const manifestOf = ({ level }: Member) => join(level, readFileSync(join(level, 'CURRENT'), 'latin1').trim());

/** LevelDB takes a record that is too long for the end of the file. */
function flip(path: string, record: number, byte: number): void {
  const bytes = readFileSync(path);
  let at = 0;
  for (let n = 0; n < record; n++) at += 7 + bytes.readUInt16LE(at + 4);
  bytes[at + byte]! ^= 0x40;
  writeFileSync(path, bytes, { flag: 'r+' });
}

test.each<[string, (member: Member) => void]>([
  ['a missing CURRENT', ({ level }) => rmSync(join(level, 'CURRENT'))],
  ['a missing MANIFEST', (member) => rmSync(manifestOf(member))],
  [
    'a missing table',
    ({ level }) =>
      renameSync(
        join(
          level,
          readdirSync(level).find((name) => name.endsWith('.ldb'))!,
        ),
        join(level, 'moved.ldb'),
      ),
  ],
  ['a wrong length in the MANIFEST', (member) => flip(manifestOf(member), 2, 5)],
  ['a wrong checksum in the MANIFEST', (member) => flip(manifestOf(member), 2, 0)],
])('reopening LevelDB with %s fails with ERR_CORRUPT, and deletes no table', async (_, damage) => {
  const member = await dueToReopen();
  damage(member);
  await member.write(['c'], 1);
  expect(member.failures).toMatchObject([{ code: 'ERR_CORRUPT' }]);
  expect(member.bytes(/\.ldb$/)).toBeGreaterThan(2.5 * MiB);
});

test('while reopening LevelDB hangs, apply pauses and the store reports diskWait', async () => {
  const member = await dueToReopen();
  let fail: ((error: Error) => void) | undefined;
  const open = vi.spyOn(ClassicLevel.prototype, 'open').mockReturnValue(new Promise((_, reject) => (fail = reject)));
  const written = member.write(['c'], 1);
  await expect.poll(() => open.mock.calls.length, patient).toBe(1);
  const state = [member.store.hasRoom!(() => undefined), member.store.diskWait];
  fail!(new Error('the disk has failed'));
  await written;
  expect([state, member.failures]).toMatchObject([[false, expect.any(Number)], [{ code: 'ERR_STORAGE' }]]);
});

// In a busy process, each call takes an event-loop iteration.
test.each([1, 40])(
  'reopening LevelDB with %i table(s) pauses apply for under 25 disk calls, and reports progress in diskWait',
  async (tables) => {
    const member = await new Member().open(MiB / 2);
    await member.store.close();
    const level = new ClassicLevel(member.level);
    for (const key of keys('~', tables)) await level.del(key).then(() => level.compactRange('\0', '\0'));
    await level.close();
    await member.open(MiB / 2);
    appendFileSync(join(member.level, 'LOG'), ' '.repeat(MiB));
    const progress: number[] = [];
    const init = (_id: number, type: string): void => {
      const { diskWait } = member.store;
      if (diskWait !== undefined && /^(FSREQ|FILEHANDLECLOSE|classic_level)/.test(type)) progress.push(diskWait);
    };
    const hook = createHook({ init }).enable();
    await member.write(['c'], 1).finally(() => hook.disable());
    expect(progress.length).toBeLessThan(25);
    expect(new Set(progress).size).toBeGreaterThan(2);
  },
);

test("LevelDB's MANIFEST and LOG stay under 1 MiB, and reads stay correct while it is reopened", async () => {
  const [member, random] = [await new Member().open(MiB / 2), new SeededRandom(1)];
  // Long keys make both files grow quickly.
  const [all, stable] = [keys('k'.repeat(2_000), 400), keys('stable', 50)];
  await member.write(stable, 2_000);
  const manifests = new Set<string>();
  const repeat = async (act: () => Promise<unknown>): Promise<void> => {
    while (manifests.size < 8) await act().then(() => sleep(1));
  };
  await Promise.all([
    repeat(async () => {
      await member.write(all, 1 + random.nextInt(2_000));
      await member.write(all.slice(random.nextInt(100)));
      manifests.add(readFileSync(join(member.level, 'CURRENT'), 'latin1'));
      expect(member.bytes(/MANIFEST|LOG/)).toBeLessThan(MiB);
    }),
    repeat(() => member.check()),
    repeat(() => member.apply([random.pick(all)], 1)),
    repeat(async () => expect((await member.store.get(random.pick(stable)))?.value).toHaveLength(2_000)),
    repeat(() => member.store.files!()!.next()),
  ]);
  await member.store.checkpointNow();
  await member.store.close();
  await (await member.open()).check();
}, 180_000);
