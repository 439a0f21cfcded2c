import { CoterieError } from '@coterie/errors';
import fs from 'node:fs';
import path from 'node:path';
import { systemClock } from '@coterie/kv';
import { classicOrderedStores, closeQuietly, type OrderedStore } from '@coterie/store';
import { pause, retryWhileBusy, sameFile } from '@coterie/system';
import { holdFile } from './held-file.js';
import { isRunning, ownHolder, readHolder } from './lock-holder.js';

/** Held while a process uses a data directory. */
export interface DataDirLock {
  /** Whether the previous holder crashed or was killed without releasing the lock. */
  readonly afterCrash?: boolean;
  /** While this is on, a release passes `afterCrash` on to the next holder, because the store is still unchecked. */
  keepCrashMark(on: boolean): void;
  /** Announces the release, so that the next open in this process waits for it. */
  leaving?(): void;
  /** Idempotent. */
  release(): Promise<void>;
}

// Several copies of this package may be loaded into one process: they must see each other's directories.
const openHere = sharedSet('coterie.open-data-dirs');
/** The open directories whose holder is closing. */
const closingHere = sharedSet('coterie.closing-data-dirs');

function sharedSet(name: string): Set<string> {
  return ((globalThis as Record<symbol, unknown>)[Symbol.for(name)] ??= new Set<string>()) as Set<string>;
}

const holderName = 'HOLDER';
/** What a crash of a release up to 0.3.0 left instead. Where letter case is ignored, it is the folder `lock`. */
const releasedHolderName = 'LOCK';

/**
 * How long, and at what interval, to retry a lock whose holder is not known to be running. A killed process keeps its
 * locks until the operating system has freed its memory.
 */
const lockWaitMs = 1000;
const retryMs = 25;
/**
 * How long an open waits for a close of the same directory in this process. `close()` resolves within its timeout even
 * on a slow disk, but the directory is free only after the last write.
 */
const closingWaitMs = 5000;

/**
 * Locks a data directory for this process.
 *
 * Two operating-system locks decide, and both end with the process: LevelDB's lock on an empty store that exists only
 * for it, and a file lock that survives where LevelDB's is lost (see `holdFile`). The file `HOLDER` names the holder
 * for operators. It blocks an open only if exactly that process is known to be running.
 *
 * @throws CoterieError ERR_DATA_DIR_IN_USE
 */
export async function lockDataDir(dir: string): Promise<DataDirLock> {
  const real = fs.realpathSync(dir);
  if (openHere.has(real)) throw inUse(real, process.pid);
  // Checked first, because LevelDB's errors hide the system error, and a file can look like a forbidden directory.
  fs.opendirSync(real).closeSync();
  fs.accessSync(real, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK);
  openHere.add(real);
  const forget = (): void => {
    openHere.delete(real);
    closingHere.delete(real);
  };
  const held: (() => Promise<void> | void)[] = [forget];
  const leaving = (): void => {
    if (held.length > 0) closingHere.add(real);
  };
  const release = async (): Promise<void> => {
    for (let next = held.pop(); next !== undefined; next = held.pop()) {
      try {
        await next();
      } catch {
        // A failure to release one lock must not keep the others held.
      }
    }
  };
  let keepsMark = false;
  try {
    const afterCrash = await takeLocks(real, held, () => keepsMark);
    return { afterCrash, keepCrashMark: (on) => void (keepsMark = on), leaving, release };
  } catch (error) {
    // Also after a full disk or a lack of descriptors, the next start must find the directory unlocked.
    await release();
    throw error;
  }
}

/**
 * @param held receives a release function for each lock, to be called in reverse order
 * @returns whether a previous holder left its holder file behind
 */
async function takeLocks(
  real: string,
  held: (() => Promise<void> | void)[],
  keepsMark: () => boolean,
): Promise<boolean> {
  const system = await retryWhileLocked(real, () => openLock(path.join(real, 'lock')));
  if (system === undefined) throw inUse(real, runningHolder(real));
  held.push(() => closeQuietly(system));
  const hold = await retryWhileLocked(real, async () => {
    const found = await holdFile(path.join(real, 'lock', 'HELD'));
    return found === 'taken' ? undefined : found;
  });
  // On a system without this lock, the holder file may still identify a holder.
  const holder = runningHolder(real);
  if (hold === undefined || holder !== undefined) {
    if (typeof hold === 'object') hold.release();
    throw inUse(real, holder);
  }
  if (hold !== 'unknown') held.push(() => hold.release());
  const file = path.join(real, holderName);
  const released = path.join(real, releasedHolderName);
  const leftByRelease = fs.statSync(released, { throwIfNoEntry: false })?.isFile() === true;
  const left = leftByRelease || fs.existsSync(file);
  let isOwnFile = (): boolean => true;
  // Runs before the locks are released, because afterwards the file may belong to the next holder.
  held.push(() =>
    retryWhileBusy(async () => {
      // The directory was replaced, or its lock was and has another holder.
      if (!isOwnFile() || (readHolder(file)?.pid ?? process.pid) !== process.pid) return;
      if (left && keepsMark()) fs.truncateSync(file);
      else fs.rmSync(file, { force: true });
    }),
  );
  await retryWhileBusy(async () => fs.writeFileSync(file, JSON.stringify(ownHolder(real))));
  isOwnFile = sameFile(file);
  if (leftByRelease) fs.rmSync(released, { force: true });
  return left;
}

/**
 * Acquires a lock that is free or about to be.
 * @returns undefined if it stays held
 */
async function retryWhileLocked<T>(dir: string, take: () => Promise<T | undefined>): Promise<T | undefined> {
  const end = systemClock.now() + lockWaitMs;
  for (;;) {
    const taken = await take();
    if (taken !== undefined || systemClock.now() >= end || runningHolder(dir) !== undefined) return taken;
    await pause(retryMs);
  }
}

/**
 * Waits while this process is closing the directory. Never rejects: {@link checkUnlocked} and {@link lockDataDir}
 * decide whether it is free.
 */
export async function untilLeft(dir: string, timeoutMs = closingWaitMs): Promise<void> {
  let real: string;
  try {
    real = fs.realpathSync(dir);
  } catch {
    return;
  }
  if (!openHere.has(real)) return;
  const end = systemClock.now() + timeoutMs;
  // Waits at least once, because a close that was just called announces itself in a later event-loop iteration.
  do await pause(retryMs);
  while (closingHere.has(real) && systemClock.now() < end);
}

/** @param retries the lock's files look missing or damaged to a process that reads them while another one takes it */
async function openLock(directory: string, retries = 8): Promise<OrderedStore | undefined> {
  try {
    return await classicOrderedStores.open(directory);
  } catch (error) {
    if (!(error instanceof CoterieError)) throw error;
    if (error.code === 'ERR_DATA_DIR_IN_USE') return undefined;
    const raced = error.code === 'ERR_CORRUPT' || (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
    if (raced && retries > 0) return openLock(directory, retries - 1);
    throw error;
  }
}

/**
 * Checks the lock without acquiring it.
 * @throws CoterieError ERR_DATA_DIR_IN_USE if it is known to be held
 */
export function checkUnlocked(dir: string): void {
  const real = fs.realpathSync(dir);
  if (openHere.has(real)) throw inUse(real, process.pid);
  const holder = runningHolder(real);
  if (holder !== undefined) throw inUse(real, holder);
}

/** The process that the holder file names, if it is known to be running. */
function runningHolder(dir: string): number | undefined {
  const holders = [holderName, releasedHolderName].map((name) => readHolder(path.join(dir, name)));
  return holders.find((holder) => holder !== undefined && isRunning(holder, dir))?.pid;
}

/** @param pid omitted if only the system's lock shows a holder, for example one in another container */
function inUse(dir: string, pid?: number): CoterieError {
  if (pid === process.pid && closingHere.has(dir)) {
    const message = `the data directory ${dir} is still being closed by this process, whose disk is slow: try again in a moment`;
    return new CoterieError('ERR_DATA_DIR_IN_USE', { message, retryable: true });
  }
  const [by, remedy] =
    pid === process.pid
      ? ['this process', 'close the peer or store that has it open']
      : [pid === undefined ? 'another process' : `process ${pid}`, 'stop that process first'];
  const message = `the data directory ${dir} is in use by ${by}: ${remedy}, or choose another directory`;
  return new CoterieError('ERR_DATA_DIR_IN_USE', { message });
}
