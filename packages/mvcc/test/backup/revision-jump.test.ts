import fs from 'node:fs';
import { Readable, Writable } from 'node:stream';
import { afterEach, expect, it, vi } from 'vitest';
import { systemWall } from '@coterie/system';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { openStore } from '../../src/local/open-store.js';
import { restoreStore } from '../../src/local/restore-store.js';

const fresh = temporaryPaths();
const madeAtMs = 1_700_000_000_000;
const yearMs = 365 * 86_400_000;
const clockRevision = (wallMs: number): number => 1000 * (wallMs - Date.UTC(2020, 0));
const setClock = (ms: number): unknown => vi.spyOn(systemWall, 'wallMs').mockReturnValue(ms);
afterEach(() => vi.restoreAllMocks());

/** A backup at revision 2. */
async function backup(): Promise<Readable> {
  setClock(madeAtMs);
  await using store = await openStore({ dir: ':memory:' });
  await store.put('k', 'v');
  const chunks: Uint8Array[] = [];
  await store.backup(
    new Writable({
      write: (chunk: Uint8Array, _, done) => {
        chunks.push(chunk);
        done();
      },
    }),
  );
  return Readable.from(chunks);
}

it.each([
  ['leads to the number of the clock', 1234.5, undefined, clockRevision(madeAtMs + 1234.5) - 2],
  ['leads there too if the backup is dated in the future', -5000, undefined, clockRevision(madeAtMs - 5000) - 2],
  ['is one billion if the clock is in 1970', -madeAtMs, undefined, 1_000_000_000],
  ['equals bumpRevisions if that is given', yearMs, 5, 5],
  ['leaves the store usable in a hundred years', 100 * yearMs, undefined, clockRevision(madeAtMs + 100 * yearMs) - 2],
])('a restore raises the revision by a jump that %s', async (_, ageMs, bumpRevisions, jump) => {
  const [from, dir] = [await backup(), fresh()];
  setClock(madeAtMs + ageMs);
  expect((await restoreStore(from, { dir, bumpRevisions })).revision).toBe(2 + jump);
  const store = await openStore({ dir });
  await store.put('k', 'first');
  expect(await store.put('k', 'second', { ifRevision: 3 + jump })).toMatchObject({ ok: true, revision: 4 + jump });
  await store.close();
  await using reopened = await openStore({ dir });
  expect(await reopened.get('k', { revision: 3 + jump })).toMatchObject({ value: 'first', modRevision: 3 + jump });
});

it('a restore is refused and leaves no data if its default revision jump would overflow', async () => {
  const [from, dir] = [await backup(), fresh()];
  setClock(madeAtMs + 150 * yearMs);
  await expect(restoreStore(from, { dir })).rejects.toThrow(/bumpRevisions must be set, or the clock corrected/);
  expect(fs.existsSync(`${dir}/IDENTITY`)).toBe(false);
});
