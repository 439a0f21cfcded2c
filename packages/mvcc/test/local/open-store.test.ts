import fs from 'node:fs';
import path from 'node:path';
import type { CoterieError } from '@coterie/errors';
import { expect, it } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';
import { DataDir } from '../../src/data-dir/data-dir.js';
import { diskPorts } from '../../src/data-dir/data-dir-ports.js';
import { openStore, type OpenStoreOptions } from '../../src/local/open-store.js';
import { temporaryPaths } from '@coterie/test-support/temporary-paths';

const fresh = temporaryPaths();

/** The visible contents of a store. */
async function contents(dir: string, options: Partial<OpenStoreOptions> = {}): Promise<unknown> {
  await using store = await openStore({ ...options, dir });
  const { revision, entries } = await store.range({ all: true });
  return { revision, entries };
}

it('a store keeps its data and continues its revisions after a restart', async () => {
  const dir = fresh();
  const store = await openStore({ dir });
  const { revision } = await store.put('a', '1');
  await store.put('b', '2');
  await store.delete('a');
  await store.close();

  const again = await openStore({ dir });
  expect(await again.get('a')).toBeUndefined();
  expect((await again.get('a', { revision }))?.value).toBe('1');
  expect(await again.get('b')).toMatchObject({ value: '2', modRevision: revision + 1 });
  expect((await again.put('c', '3')).revision).toBe(revision + 3);
  await again.close();
  expect(await again.closed).toEqual({ reason: 'closed' });
});

it('a watch from an old revision delivers the changes from before and after a restart', async () => {
  const dir = fresh();
  const before = await openStore({ dir });
  const { revision } = await before.put('a', '1');
  await before.put('a', '2');
  await before.close();
  await using store = await openStore({ dir });
  await store.put('a', '3');
  const seen: unknown[] = [];
  for await (const batch of store.watch('a', { fromRevision: revision })) {
    for (const event of batch.events) if (event.type === 'put') seen.push(event.entry.value);
    if (seen.length === 3) break;
  }
  expect(seen).toEqual(['1', '2', '3']);
});

it('a clean close writes a checkpoint, so that the next open has no log to replay', async () => {
  const dir = fresh();
  const store = await openStore({ dir });
  for (let i = 0; i < 50; i++) await store.put(`k${i}`, 'v');
  const { stateHash } = await store.diagnostics();
  await store.close();
  const below = await new DataDir(diskPorts(dir, undefined)).openStore(0);
  const { appliedIndex, revision, contentSum } = below.recovered();
  await below.close();
  // The entry that closes the session follows the last write.
  expect(stateHash).toMatchObject({ index: appliedIndex - 1, revision, content: contentSum });
});

/** Copies the directory of an open store, as a killed process leaves it. */
function killedCopy(dir: string): string {
  const copy = fresh();
  fs.cpSync(dir, copy, { recursive: true, filter: (from) => !/lock/i.test(path.basename(from)) });
  return copy;
}

const value = 'v'.repeat(60_000);

/** Writes seven log entries of just under 1 MiB. Concurrent puts would be batched by the machine's speed. */
async function writeFullEntries(store: Awaited<ReturnType<typeof openStore>>): Promise<void> {
  for (let entry = 0; entry < 7; entry++)
    await store.txn({ success: Array.from({ length: 17 }, (_, i) => store.op.put(`k${entry}/${i}`, value)) });
}

it('a replay writes a checkpoint for every 2 MiB of log, however large the memory budget is', async () => {
  const dir = fresh();
  const store = await openStore({ dir, memoryBytes: 512 << 20 });
  await writeFullEntries(store);
  const { stateHash, store: before } = await store.diagnostics();
  expect(before.checkpoints).toBe(0);
  const copy = killedCopy(dir);
  await store.close();

  await using again = await openStore({ dir: copy, memoryBytes: 512 << 20 });
  const { stateHash: found, store: after } = await again.diagnostics();
  expect(found).toEqual(stateHash);
  // Every third entry passes the threshold.
  expect(after.checkpoints).toBe(2);
  expect((await again.range({ all: true })).entries.map((entry) => entry.value)).toEqual(Array(7 * 17).fill(value));
  await using third = await openStore({ dir: killedCopy(copy) });
  expect((await third.diagnostics()).store.checkpoints, 'a process that does not close replays again').toBe(0);
});

it('a replay waits for each checkpoint that the store starts by itself', async () => {
  const dir = fresh();
  await using store = await openStore({ dir, memoryBytes: 512 << 20 });
  await writeFullEntries(store);
  // Each of the seven full entries reaches this threshold, and none may be applied during a checkpoint.
  await using again = await openStore({ dir: killedCopy(dir), limits: { checkpointBytes: 1 << 20 } });
  expect((await again.diagnostics()).store.checkpoints).toBeGreaterThanOrEqual(7);
});

it('the directory of an open store cannot be opened a second time', async () => {
  const dir = fresh();
  const store = await openStore({ dir });
  await expect(openStore({ dir })).rejects.toMatchObject({ code: 'ERR_DATA_DIR_IN_USE' });
  await store.put('a', '1');
  await store.close();
  expect(await contents(dir)).toMatchObject({ entries: [{ key: 'a', value: '1' }] });
});

it('opening fails if the identity file is missing or damaged, or the log is missing', async () => {
  const dir = fresh();
  await (await openStore({ dir })).close();
  const identity = path.join(dir, 'IDENTITY');
  const bytes = fs.readFileSync(identity);
  fs.rmSync(identity);
  await expect(openStore({ dir })).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  fs.writeFileSync(
    identity,
    bytes.map((byte, i) => (i === 12 ? byte ^ 1 : byte)),
  );
  await expect(openStore({ dir })).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  fs.writeFileSync(identity, bytes);
  fs.renameSync(path.join(dir, 'wal'), path.join(dir, 'gone'));
  await expect(openStore({ dir })).rejects.toMatchObject({ code: 'ERR_CORRUPT' });
  fs.renameSync(path.join(dir, 'gone'), path.join(dir, 'wal'));
  await expect(contents(dir)).resolves.toBeDefined();
});

it('opening fails with ERR_DATA_DIR_MISMATCH if the log belongs to another store', async () => {
  const [one, other] = [fresh(), fresh()];
  for (const dir of [one, other]) await (await openStore({ dir })).close();
  fs.rmSync(path.join(one, 'wal'), { recursive: true });
  fs.cpSync(path.join(other, 'wal'), path.join(one, 'wal'), { recursive: true });
  await expect(openStore({ dir: one })).rejects.toMatchObject({ code: 'ERR_DATA_DIR_MISMATCH' });
});

it.each([
  ['dir', { dir: '' }],
  ['durability', { durability: 'never' }],
  ['durabilty', { durabilty: 'os' }],
  ['closeTimeoutMs', { closeTimeoutMs: 0 }],
  ['limits.watchs', { limits: { watchs: 1 } }],
  ['limits.keyBytes', { limits: { keyBytes: 1 << 20 } }],
  ['limits.entryBytes', { limits: { entryBytes: 0 } }],
  ['clock.now', { clock: {} }],
  ['logger.debug', { logger: {} }],
])(
  'openStore refuses the invalid or misspelled option %s before it creates the directory',
  async (argument, options) => {
    const dir = fresh();
    const given = { dir, ...options } as OpenStoreOptions;
    await expect(openStore(given)).rejects.toMatchObject({ code: 'ERR_INVALID_ARGUMENT', argument });
    expect(fs.existsSync(dir)).toBe(false);
  },
);

it.skipIf(lacks('openFileRemoval'))(
  'a disk failure closes the store with ERR_STORAGE, and does not crash the process',
  async () => {
    const dir = fresh();
    const logged: string[] = [];
    const log = (obj: object): void => void logged.push((obj as { code: string }).code);
    const quiet = (): void => undefined;
    const store = await openStore({
      dir,
      limits: { checkpointBytes: 4096 },
      logger: { debug: quiet, info: quiet, warn: quiet, error: log },
    });
    await store.put('a', '1');
    // The next checkpoint cannot make its history file.
    fs.rmSync(path.join(dir, 'store'), { recursive: true });
    let error: unknown;
    for (let i = 0; i < 1000 && error === undefined; i++) {
      error = await store.put('a', String(i)).then(
        () => undefined,
        (caught: unknown) => ((caught as CoterieError).retryable ? undefined : caught),
      );
    }
    expect(error).toMatchObject({ code: 'ERR_STORAGE' });
    expect(await store.closed).toMatchObject({ reason: 'failed', error: { code: 'ERR_STORAGE' } });
    await expect(store.get('a')).rejects.toMatchObject({ code: 'ERR_STORAGE' });
    await store.close();
    expect(logged).toContain('ERR_STORAGE');
  },
);

it('callers that retry ERR_OVERLOADED immediately do not block the event loop', async () => {
  await using store = await openStore({ dir: fresh(), limits: { openOperations: 4, waitingWrites: 2 } });
  let done = 0;
  let refused = 0;
  const stubborn = async (): Promise<void> => {
    for (let at = 0; at < 20;) {
      try {
        await store.put('k', String(at));
        at++;
        done++;
      } catch (error) {
        expect((error as CoterieError).code).toBe('ERR_OVERLOADED');
        refused++;
      }
    }
  };
  await Promise.all(Array.from({ length: 12 }, stubborn));
  expect(done).toBe(240);
  expect(refused).toBeGreaterThan(0);
});
