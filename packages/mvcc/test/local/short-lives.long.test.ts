import fs from 'node:fs';
import { beforeEach, expect, it } from 'vitest';
import { DataDir } from '../../src/data-dir/data-dir.js';
import { diskPorts } from '../../src/data-dir/data-dir-ports.js';
import type { KvStore } from '../../src/local/local-store.js';
import { openStore } from '../../src/local/open-store.js';
import { SessionTable } from '../../src/apply/session/session-table.js';
import { withoutTimes } from '../../src/apply/state/revision-times.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();
let dir = '';
beforeEach(() => void (dir = fresh()));

const pause = (ms: number) => new Promise((resolve) => setTimeout(resolve, ms));

/** What a process does with the store between opening and closing it. */
async function life<T>(work: (store: KvStore) => Promise<T>): Promise<T> {
  // With it, the time between two processes would count too.
  fs.rmSync(`${dir}/ANCHOR`, { force: true });
  await using store = await openStore({ dir });
  return await work(store);
}

it('without an anchor, a key with a TTL expires even if the store is only ever opened briefly for reading', async () => {
  await life((store) => store.put('k', 'v', { ttlMs: 500 }));
  let lives = 0;
  const there = async (store: KvStore): Promise<boolean> => {
    await pause(25);
    return (await store.get('k')) !== undefined;
  };
  while (lives < 100 && (await life(there))) lives++;
  // Each adds its 25 ms.
  expect(lives).toBeGreaterThan(0);
  expect(lives).toBeLessThanOrEqual(20);
});

it('without an anchor, a key with a TTL expires even if each process is killed soon after its open', async () => {
  const killed = [await openStore({ dir })];
  await killed[0]!.put('k', 'v', { ttlMs: 1_000 });
  let there = true;
  while (there && killed.length < 40) {
    await pause(200);
    // What a kill leaves: the files as they are. Windows cannot read LevelDB's lock files while they are held.
    const left = fresh();
    fs.cpSync(dir, left, { recursive: true, filter: (from) => !/(LOCK|ANCHOR)$/.test(from) });
    dir = left;
    const store = await openStore({ dir });
    there = (await store.get('k')) !== undefined;
    killed.push(store);
  }
  expect(there).toBe(false);
  expect(killed.length).toBeGreaterThan(2);
  await Promise.all(killed.map((store) => store.close()));
});

it('repeatedly opening, writing to and closing a store leaves no session behind', async () => {
  for (let run = 0; run < 5; run++) await life((store) => store.add('runs', 1));
  const below = await new DataDir(diskPorts(dir, undefined)).openStore(0);
  const { sessions } = below.recovered();
  await below.close();
  expect(SessionTable.decode(withoutTimes(sessions).sessions).size).toBe(0);
});

it('a store that is opened briefly for a read writes no log entry', async () => {
  await life((store) => store.put('k', 'v'));
  const index = (store: KvStore): Promise<number> => store.diagnostics().then(({ stateHash }) => stateHash.index);
  const before = await life(index);
  // On a busy machine the store may stay open for over 100 ms, and then it writes an entry to record the time.
  let long = 0;
  for (let look = 0; look < 4; look++) {
    const since = performance.now();
    await life((store) => store.get('k'));
    if (performance.now() - since > 90) long++;
  }
  expect((await life(index)) - before).toBeLessThanOrEqual(long);
});
