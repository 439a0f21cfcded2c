import fs from 'node:fs';
import path from 'node:path';
import { expect, test } from 'vitest';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { lockDataDir } from '../../src/data-dir/directory-lock.js';
import { openStore } from '../../src/index.js';

const freshPath = temporaryPaths();

async function afterCrash(dir: string): Promise<boolean | undefined> {
  const lock = await lockDataDir(dir);
  await lock.release();
  return lock.afterCrash;
}

test('no two names in an open data directory differ only by case', async () => {
  const dir = freshPath();
  await using store = await openStore({ dir });
  await store.put('k', 'v', { ttlMs: 60_000 });
  await store.compact((await store.put('k', 'w')).revision, { physical: true });
  const names = fs.readdirSync(dir, { recursive: true, encoding: 'utf8' }).map((name) => name.toLowerCase());
  expect(names).toEqual(expect.arrayContaining(['lock', 'holder', 'identity', 'wal', 'store']));
  expect(names).toEqual([...new Set(names)]);
});

test('a leftover HOLDER file is reported as a crash at the next open only, and a clean close never is', async () => {
  const dir = freshPath();
  fs.mkdirSync(dir);
  expect([await afterCrash(dir), await afterCrash(dir)]).toEqual([false, false]);
  fs.writeFileSync(path.join(dir, 'HOLDER'), '{"pid":1,"started":""}');
  expect([await afterCrash(dir), await afterCrash(dir)]).toEqual([true, false]);
});

test('a crash is also recognized from the LOCK file of an earlier release', async ({ skip }) => {
  const dir = freshPath();
  fs.mkdirSync(path.join(dir, 'lock'), { recursive: true });
  skip(fs.existsSync(path.join(dir, 'LOCK')), 'those releases do not run on a disk that ignores case');
  fs.writeFileSync(path.join(dir, 'LOCK'), '{"pid":1,"started":""}');
  expect([await afterCrash(dir), await afterCrash(dir)]).toEqual([true, false]);
  expect(fs.readdirSync(dir)).toEqual(['lock']);
});
