import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import { completion } from '../src/completion.js';
import type { FileStep, OrderedStore } from '../src/ordered/ordered-store.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

let directory: string;
let store: OrderedStore;

const close = (): Promise<unknown> => completion<undefined>((done) => store.close(done));
const tables = (): string[] => readdirSync(directory).filter((name) => name.endsWith('.ldb'));

/** On reopening, LevelDB turns its log into a table. */
async function addTable(at: number): Promise<void> {
  const batch = store.batch();
  for (let i = 0; i < 500; i++) batch.put(`key-${i * 10 + at}`, new Uint8Array(1000).fill(at));
  await completion<undefined>((done) => batch.write({ sync: true }, done));
  await close();
  store = await classicOrderedStores.open(directory);
}

const fresh = temporaryPaths();
beforeEach(async () => {
  directory = fresh();
  store = await classicOrderedStores.open(directory);
});
afterEach(close);

async function walked(): Promise<readonly FileStep[]> {
  const walk = store.files!();
  const steps: FileStep[] = [];
  while (steps.at(-1)?.left !== 0) steps.push(await walk.next());
  return steps;
}

test('the file walk reads every LevelDB table once, while the store is open', async () => {
  expect(await walked()).toEqual([{ bytes: 0, left: 0 }]);
  for (let at = 0; at < 3; at++) await addTable(at);
  const steps = await walked();
  expect(steps).toHaveLength(tables().length);
  const bytes = tables().reduce((sum, name) => sum + readFileSync(join(directory, name)).length, 0);
  expect(steps.reduce((sum, step) => sum + step.bytes, 0)).toBe(bytes);
  expect(bytes).toBeGreaterThan(1_400_000);
});

test('the file walk detects a table that was damaged after opening, and skips deleted tables', async () => {
  for (let at = 0; at < 2; at++) await addTable(at);
  const walk = store.files!();
  await walk.next();
  const [oldest = ''] = tables().sort();
  const path = join(directory, oldest);
  const sound = readFileSync(path);
  const wrong = Uint8Array.from(sound);
  wrong[5000]! ^= 1;
  writeFileSync(path, wrong);
  await expect(walk.next()).rejects.toMatchObject({ code: 'ERR_CORRUPT' });

  const later = store.files!();
  await later.next();
  rmSync(path);
  expect(await later.next()).toEqual({ bytes: 0, left: 0 });
  writeFileSync(path, sound);
});
