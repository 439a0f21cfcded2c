import { Readable } from 'node:stream';
import { setTimeout as sleep } from 'node:timers/promises';
import { lowestServedLevel, newestFeatureLevel } from '@coterie/kv/commands';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';
import { expect, test } from 'vitest';
import { readBackup } from '../../src/backup/read-backup.js';
import type { KvStore } from '../../src/local/local-store.js';
import { openStore } from '../../src/local/open-store.js';
import { restoreStore } from '../../src/local/restore-store.js';

/** A backup that finds damage stops its store. So it must find none in an intact store, whatever happens meanwhile. */

const fresh = temporaryPaths();
const keys = Array.from({ length: 400 }, (_, at) => `k${String(at).padStart(3, '0')}`);
const levels = [lowestServedLevel, newestFeatureLevel];

/** A physical compaction writes a checkpoint. */
async function checkpoint(store: KvStore): Promise<void> {
  await store.compact((await store.put('checkpoint', '')).revision, { physical: true });
}

/** Writes several blocks of keys to disk, and leaves newer versions and deletes in memory. */
async function fill(store: KvStore): Promise<void> {
  await Promise.all(keys.map((key) => store.put(key, 'v'.repeat(2_000))));
  await checkpoint(store);
  await Promise.all([store.put('k010', 'newer'), store.put('k100+', 'new'), store.delete({ prefix: 'k25' })]);
}

/** @param between runs after each chunk, with its number */
async function backupOf(store: KvStore, between?: (at: number) => unknown, signal?: AbortSignal): Promise<Buffer> {
  const chunks: Uint8Array[] = [];
  const write = async (chunk: Uint8Array): Promise<void> => {
    chunks.push(chunk);
    await between?.(chunks.length - 1);
  };
  await store.backup(new WritableStream<Uint8Array>({ write }), { signal });
  return Buffer.concat(chunks);
}

async function keysIn(backup: Buffer): Promise<number | undefined> {
  let found: number | undefined;
  for await (const part of readBackup(Readable.from([backup]))) if (part.kind === 'end') found = part.keys;
  return found;
}

async function expectIntact(store: KvStore): Promise<void> {
  const { entries } = await store.range({ all: true });
  expect(await keysIn(await backupOf(store))).toBeGreaterThanOrEqual(entries.length);
  await store.put('still', 'writable');
}

test.each(levels)('at feature level %i, writes, compaction and expiry during a backup are no damage', async (level) => {
  await using store = await openStore({ dir: fresh(), featureLevelMax: level });
  await fill(store);
  await store.put('z-expiring', 'v', { ttlMs: 1_000 });
  const backup = await backupOf(store, async (at) => {
    const key = keys.at(-1 - at)!;
    await Promise.all([store.delete(key), store.put(`${key}+`, 'new'), store.put(keys[300 + at]!, 'newer')]);
    if (at % 2 === 0) await checkpoint(store);
    while (at === 3 && (await store.get('z-expiring')) !== undefined) await sleep(20);
  });
  await expectIntact(store);
  const dir = fresh();
  await restoreStore(Readable.from([backup]), { dir });
  await using restored = await openStore({ dir });
  await expectIntact(restored);
});

test.each(['an abort', 'a failing stream', 'a close'])('%s after any chunk is no damage', async (end) => {
  const dir = fresh();
  let store = await openStore({ dir });
  await fill(store);
  let chunks = 0;
  await backupOf(store, () => chunks++);
  expect(chunks).toBeGreaterThan(5);
  // After the last chunk, the backup is complete.
  for (let last = 0; last < chunks - 1; last++) {
    const controller = new AbortController();
    const interrupt = (at: number): void => {
      if (at !== last) return;
      if (end === 'an abort') controller.abort();
      else if (end === 'a close') void store.close();
      else throw new Error('the stream has failed');
    };
    // A close may leave time for the rest.
    const outcome = await backupOf(store, interrupt, controller.signal).catch((error: unknown) => error as Error);
    if (outcome instanceof Error) expect(outcome).not.toMatchObject({ code: 'ERR_CORRUPT' });
    else expect([end, await keysIn(outcome)]).toEqual(['a close', expect.any(Number)]);
    if (end === 'a close') {
      expect(await store.closed).toMatchObject({ reason: 'closed' });
      store = await openStore({ dir });
    }
    await expectIntact(store);
  }
  await store.close();
});
