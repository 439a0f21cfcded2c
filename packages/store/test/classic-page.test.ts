import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { ClassicLevel } from 'classic-level';
import { expect, onTestFinished, test, vi } from 'vitest';
import { completion } from '../src/completion.js';
import { classicOrderedStores } from '../src/level/classic-ordered-store.js';
import type { OrderedEntry } from '../src/ordered/ordered-store.js';

const fresh = temporaryPaths();

test('a scan reserves memory in proportion to its records, and reads more per page once values shrink', async () => {
  const directory = fresh();
  const level = new ClassicLevel(directory);
  const valueOf = (at: number): string => 'x'.repeat(at < 400 ? 4_000 : 1);
  await level.batch(
    Array.from({ length: 3_400 }, (_, at) => ({ type: 'put', key: `${1e4 + at}`, value: valueOf(at) })),
  );
  const nextv = vi.spyOn(Object.getPrototypeOf(level.iterator()) as { _nextv(size: number): unknown }, '_nextv');
  onTestFinished(() => nextv.mockRestore());
  await level.close();

  const store = await classicOrderedStores.open(directory);
  const cursor = store.iterate({ start: '', end: 'z', reverse: false, pageBytes: 65_536 });
  const sizes: number[] = [];
  while (sizes.at(-1) !== 0)
    sizes.push((await completion<readonly OrderedEntry[]>((done) => cursor.next(done))).length);
  await new Promise((resolve) => store.close(resolve));
  expect(sizes.reduce((sum, size) => sum + size)).toBe(3_400);
  expect(sizes).toContain(1_000);
  expect(nextv.mock.calls.reduce((sum, [size]) => sum + size, 0)).toBeLessThan(3 * 3_400);
});
