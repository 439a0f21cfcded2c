import { appendFileSync, copyFileSync, readdirSync, readFileSync, rmSync } from 'node:fs';
import { join } from 'node:path';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { crc32c } from '@coterie/wal';
import { ClassicLevel } from 'classic-level';
import { afterEach, expect, test, vi } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { LevelLogReader } from '../src/level/files/level-log.js';
import { closeQuietly } from '../src/open-level-store.js';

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

async function expectWhole(directory: string): Promise<void> {
  await closeQuietly(await classicOrderedStores.open(directory));
  const level = new ClassicLevel(directory);
  expect(Object.fromEntries(await level.iterator().all())).toEqual({ b: 'log', c: 'table' });
  await level.close();
}

test.skipIf(process.platform === 'win32').each([0, 2])(
  'a log that LevelDB could not open and has deleted is written again, after %i failures',
  async (failures) => {
    const { directory, file } = await written();
    const native = ClassicLevel.prototype as unknown as Record<'_open' | '_batch', (options: object) => Promise<void>>;
    const { _open: open } = native;
    vi.spyOn(native, '_open').mockImplementationOnce(function (this: unknown, options) {
      rmSync(file(/\.log$/));
      return open.call(this, options);
    });
    const batch = vi.spyOn(native, '_batch');
    for (let n = 0; n < failures; n++) batch.mockRejectedValueOnce(new Error('IO error: 9.ldb: Too many open files'));
    await expectWhole(directory);
  },
);

test('a MANIFEST with the same flush twice does not abort the process', async () => {
  const { directory, file } = await written();
  let edit = Buffer.of();
  new LevelLogReader((record) => (edit = Buffer.from(record))).read(readFileSync(file(/^MANIFEST/)));
  // The tag of a new table, its level and its number.
  edit[edit.indexOf(Buffer.of(7, 2, 5)) + 2] = 99;
  copyFileSync(file(/5\.ldb$/), join(directory, '000099.ldb'));
  const record = Buffer.concat([Buffer.of(0, 0, 0, 0, edit.length, 0, 1), edit]);
  const sum = crc32c(record.subarray(6));
  record.writeUInt32LE((((sum >>> 15) | (sum << 17)) + 0xa282ead8) >>> 0);
  appendFileSync(file(/^MANIFEST/), record);
  await expectWhole(directory);
});
