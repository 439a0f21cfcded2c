import { appendFileSync, copyFileSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { type FileHandle, open as openFile } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { crc32c } from '@coterie/wal';
import { ClassicLevel } from 'classic-level';
import { afterEach, describe, expect, test, vi } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { LevelLogReader } from '../src/level/files/level-log.js';
import { closeQuietly } from '../src/open-level-store.js';

const disk = vi.hoisted(() => ({ hasLinks: true }));
vi.mock('node:fs/promises', async (original) => {
  const real = await original<{ link(from: string, to: string): Promise<void> }>();
  const link: typeof real.link = (from, to) =>
    disk.hasLinks ? real.link(from, to) : Promise.reject(new Error('EPERM'));
  return { ...real, link };
});

const fresh = temporaryPaths();
afterEach(() => vi.restoreAllMocks());

/** A closed LevelDB with one table and one log. */
async function written() {
  const directory = fresh();
  const level = new ClassicLevel(directory);
  for (const key of 'abc') await level.put(key, 'table');
  await level.compactRange('\0', '\0');
  await level.batch().del('a').put('b', 'older').write();
  await level.put('b', 'log');
  await level.close();
  const file = (pattern: RegExp) =>
    join(
      directory,
      readdirSync(directory).find((name) => pattern.test(name))!,
    );
  return { directory, file };
}

async function expectWhole(directory: string, b = 'log'): Promise<void> {
  await closeQuietly(await classicOrderedStores.open(directory));
  const level = new ClassicLevel(directory);
  expect(Object.fromEntries(await level.iterator().all())).toEqual({ b, c: 'table' });
  await level.close();
  expect(readdirSync(directory).join()).not.toContain('kept');
}

function appendEdit(manifest: string, edit: Buffer): void {
  const record = Buffer.concat([Buffer.of(0, 0, 0, 0, edit.length, 0, 1), edit]);
  const sum = crc32c(record.subarray(6));
  record.writeUInt32LE((((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0);
  appendFileSync(manifest, record);
}

const native = ClassicLevel.prototype as unknown as Record<'_open' | '_batch', (options: object) => Promise<void>>;
const { _open: open } = native;

/** Opens the store with a fault. A failure leaves the same files as a kill at that point. */
async function openWith(directory: string, fault: string): Promise<void> {
  vi.spyOn(native, '_open').mockImplementationOnce(async function (this: ClassicLevel, options) {
    if (fault === 'crashes at its start') throw new Error('injected');
    const logs = readdirSync(directory).filter((name) => name.endsWith('.log'));
    if (fault.startsWith('skips')) for (const name of logs) rmSync(join(directory, name));
    if (!fault.endsWith('crashes at its end')) return open.call(this, options);
    const other = new ClassicLevel(directory);
    await other.open();
    await other.close();
    throw new Error('injected');
  });
  if (fault.endsWith('cannot write')) vi.spyOn(native, '_batch').mockRejectedValueOnce(new Error('injected'));
  await classicOrderedStores
    .open(directory)
    .then(closeQuietly, (error: unknown) => expect(String(error)).toContain('injected'));
  vi.restoreAllMocks();
}

const faults = [
  'crashes at its start',
  'crashes at its end',
  'skips the log',
  'skips the log and crashes at its end',
  'skips the log and cannot write',
];

describe.skipIf(process.platform === 'win32').each(faults)('LevelDB recovery after a faulty open that %s', (first) => {
  test.each(faults)('loses no data after a second faulty open that %s', async (second) => {
    const { directory } = await written();
    for (const fault of [first, second]) await openWith(directory, fault);
    await expectWhole(directory);
  });

  test('loses no data on a file system without hard links', async () => {
    const { directory } = await written();
    disk.hasLinks = false;
    await openWith(directory, first).finally(() => (disk.hasLinks = true));
    await expectWhole(directory);
  });

  test('loses no data if a compaction records the sequence number of a failed write', async () => {
    const { directory, file } = await written();
    await openWith(directory, first);
    // The tags of the log, which stays the same, and of the last sequence number.
    appendEdit(file(/^MANIFEST/), Buffer.of(2, parseInt(basename(file(/\.log$/))), 4, 99));
    await expectWhole(directory);
  });

  test.each(['log', 'table', 'next MANIFEST'])(
    "keeps what an older release wrote after that open, with the writes stored in LevelDB's %s",
    async (place) => {
      const { directory } = await written();
      await openWith(directory, first);
      const level = new ClassicLevel(directory);
      await level.open();
      await level.batch().del('a').put('b', 'newer').write();
      if (place === 'table') await level.compactRange('\0', '\0');
      if (place === 'next MANIFEST') await level.close().then(() => level.open());
      await level.close();
      await expectWhole(directory, 'newer');
    },
  );
});

test.skipIf(process.platform === 'win32')(
  "opening syncs LevelDB's log file before it makes a hard link to preserve it",
  async () => {
    const { directory, file } = await written();
    const log = await openFile(file(/\.log$/));
    const [{ ino }, synced] = [await log.stat(), [] as object[]];
    await log.close();
    vi.spyOn(Object.getPrototypeOf(log) as FileHandle, 'sync').mockImplementation(async function (this: FileHandle) {
      synced.push(await this.stat());
    });
    await expectWhole(directory);
    expect(synced[0]).toMatchObject({ ino, nlink: 1 });
  },
);

test('a store whose MANIFEST records the same flush twice opens with all its data', async () => {
  const { directory, file } = await written();
  let edit = Buffer.of();
  new LevelLogReader((record) => (edit = Buffer.from(record))).read(readFileSync(file(/^MANIFEST/)));
  // The tag of a new table, its level and its number.
  edit[edit.indexOf(Buffer.of(7, 2, 5)) + 2] = 99;
  // No previous log, and the tag of the next file number.
  edit[edit.indexOf(Buffer.of(9, 0, 3)) + 3] = 100;
  copyFileSync(file(/5\.ldb$/), join(directory, '000099.ldb'));
  appendEdit(file(/^MANIFEST/), edit);
  if (process.platform !== 'win32') await openWith(directory, 'skips the log and crashes at its end');
  await expectWhole(directory);
});
