import { readFileSync } from 'node:fs';
import { open, truncate, type FileHandle } from 'node:fs/promises';
import { retryWhileBusy, syncFile } from '@coterie/system';
import type { BatchOperation } from 'classic-level';
import { isOpenBlocked } from './classic-error.js';
import type { Level } from './classic-page.js';
import type { CheckedFiles } from './files/check-level-files.js';
import { LevelLogReader } from './files/level-log.js';
import { LevelReader } from './files/level-numbers.js';
import { keepLogs, pendingLogs } from './kept-logs.js';

/** How long opening waits for a busy file. Short, because a store that is really in use looks the same. */
const openWaitMs = 2000;
/** A batch begins with its sequence number and its count (LevelDB's db/write_batch.cc). */
const batchHeadBytes = 12;

/**
 * LevelDB skips a log that it cannot open, so the logs are held open meanwhile. On Windows, that keeps other programs
 * from taking one exclusively. Elsewhere, LevelDB may find no file descriptor, and the logs are kept and replayed.
 *
 * @param handle called only once the logs are held, because a new handle opens itself
 * @param checkInPlace see `OrderedStores.open`
 */
export async function openLevel(
  handle: () => Level,
  directory: string,
  files: CheckedFiles | undefined,
  checkInPlace: () => void,
): Promise<Level> {
  const pending = files === undefined ? [] : pendingLogs(files);
  const [names, logs] = [[...pending, ...(files?.logs ?? [])], [] as FileHandle[]];
  try {
    checkInPlace();
    if (files?.repeatedAt !== undefined) await truncate(`${directory}/${files.name}`, files.repeatedAt);
    for (const name of names) logs.push(await retryWhileBusy(() => open(`${directory}/${name}`, 'r')));
    const maySkip = files !== undefined && process.platform !== 'win32';
    // A kept log that lost its end in a power failure would be replayed over the table that has all of it.
    if (maySkip) await Promise.all(logs.map(syncFile));
    const discard = maySkip ? await keepLogs(directory, names, files, checkInPlace) : undefined;
    checkInPlace();
    const level = handle();
    await retryWhileBusy(() => level.open(), isOpenBlocked, openWaitMs);
    try {
      checkInPlace();
      if (pending.length > 0 || (maySkip && !wereRead(directory, names))) await replay(level, logs);
      checkInPlace();
      discard?.();
    } catch (error) {
      await level.close();
      throw error;
    }
    return level;
  } finally {
    void Promise.allSettled(logs.map((log) => log.close()));
  }
}

/** Synchronous, because `repairSplitKeys` must follow the opening at once. The file is a few lines, just written. */
function wereRead(directory: string, logs: readonly string[]): boolean {
  try {
    const text = readFileSync(`${directory}/LOG`, 'latin1');
    return logs.every((name) => text.includes(`Recovering log #${parseInt(name)}\n`));
  } catch {
    return false;
  }
}

/** The logs have the newest writes, so writing all of them in order is right whichever ones LevelDB has read. */
async function replay(level: Level, logs: readonly FileHandle[]): Promise<void> {
  const operations: BatchOperation<Level, Uint8Array, Uint8Array>[] = [];
  const take = (batch: Uint8Array): void => {
    for (const from = new LevelReader(batch.subarray(batchHeadBytes)); !from.done;) {
      const [isPut, key] = [from.uint() === 1, from.take(from.uint())];
      operations.push(isPut ? { type: 'put', key, value: from.take(from.uint()) } : { type: 'del', key });
    }
  };
  for (const log of logs) new LevelLogReader(take).read(await log.readFile());
  // One batch, because any write outdates the kept logs.
  await level.batch(operations, { keyEncoding: 'view', sync: true });
}
