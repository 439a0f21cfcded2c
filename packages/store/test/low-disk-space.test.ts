import { ClassicLevel } from 'classic-level';
import { readdirSync, writeFileSync } from 'node:fs';
import { nodeBackgroundFiles } from '@coterie/wal';
import { afterEach, expect, test, vi } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { completion } from '../src/completion.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

afterEach(() => vi.restoreAllMocks());

const fresh = temporaryPaths();
const valueBytes = 1_000_000;

/** A store that LevelDB will merge when it is opened, with five versions of one record. */
async function withMergesLeft(directory: string): Promise<void> {
  const level = new ClassicLevel<string, Uint8Array>(directory, { valueEncoding: 'view', compression: false });
  await level.open();
  for (let version = 1; version <= 5; version++) {
    await level.put('key', new Uint8Array(valueBytes).fill(version));
    // Compacting an empty range makes LevelDB flush its memtable.
    await level.compactRange('\0', '\0');
  }
  await level.close();
}

test("opening fails with ERR_NO_SPACE if LevelDB's pending compactions would fill the disk", async () => {
  const directory = fresh();
  await withMergesLeft(directory);
  const before = readdirSync(directory);
  vi.spyOn(nodeBackgroundFiles, 'freeBytes').mockImplementation((_path, done) => done(undefined, 2 * valueBytes));
  await expect(classicOrderedStores.open(directory)).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
  expect(readdirSync(directory)).toEqual(before);

  // The output of a compaction that filled the disk. LevelDB removes it first.
  writeFileSync(`${directory}/000999.ldb`, new Uint8Array(20 * valueBytes));
  const store = await classicOrderedStores.open(directory);
  expect(store.getSync('key', undefined)?.[0]).toBe(5);
  expect(readdirSync(directory)).not.toContain('000999.ldb');
  await completion<undefined>((done) => store.close(done));
});
