import { CoterieError } from '@coterie/errors';
import fs from 'node:fs';
import path from 'node:path';
import { systemClock } from '@coterie/kv';
import { classicOrderedStores, type OrderedStore } from '@coterie/store';
import { retryWhileBusy } from '@coterie/system';
import { holdFile } from './held-file.js';
import { isRunning, ownHolder, readHolder } from './lock-holder.js';

/** Held while a process uses a data directory. */
export interface DataDirLock {
  /** Whoever had it before has not released it: that process was killed, or died. */
  readonly afterCrash?: boolean;
  /** While this is on, a release passes `afterCrash` on to the next holder, because the store is still unchecked. */
  keepCrashMark?(on: boolean): void;
  /** Its holder is closing: whoever in this process opens the directory next waits for the release. */
  leaving?(): void;
  /** Idempotent. */
  release(): Promise<void>;
}

// Several copies of this package may be loaded into one process: they must see each other's directories.
const openHere = sharedSet('coterie.open-data-dirs');
/** Those of them whose holder is closing. */
const leavingHere = sharedSet('coterie.closing-data-dirs');

function sharedSet(name: string): Set<string> {
  return ((globalThis as Record<symbol, unknown>)[Symbol.for(name)] ??= new Set<string>()) as Set<string>;
}

const holderName = 'HOLDER';
/** The same file up to 0.3.0. Where letter case is ignored, this name resolves to the folder `lock`. */
const releasedHolderName = 'LOCK';

/**
 * How long a lock is asked for again whose holder is not known to run, and how long that rests between: a process that
 * was killed keeps its locks until the system has taken its memory apart.
 */
const lockWaitMs = 1000;
const restMs = 25;
/**
 * How long opening waits for a close of the same directory in this process: `close()` resolves in its time, also where
 * the disk needs longer, and the directory is free only when nothing is written to it any more.
 */
const leavingWaitMs = 5000;

/**
 * Takes a data directory for this process.
 *
 * What counts are locks that the system holds and drops with the process: LevelDB's, on an empty store that exists for
 * nothing else, and one on a file beside it that outlives what drops the first (see `holdFile`). The file `HOLDER`
 * names the holder, for people; it refuses by itself only where it can be told that this very process runs.
 *
 * @throws CoterieError ERR_DATA_DIR_IN_USE
 */
export async function lockDataDir(dir: string): Promise<DataDirLock> {
  const real = fs.realpathSync(dir);
  if (openHere.has(real)) throw inUse(real, process.pid);
  // Before LevelDB tries, whose errors do not say what the system said. A file may look like a directory without
  // rights.
  fs.opendirSync(real).closeSync();
  fs.accessSync(real, fs.constants.R_OK | fs.constants.W_OK | fs.constants.X_OK);
  openHere.add(real);
  const forget = (): void => {
    openHere.delete(real);
    leavingHere.delete(real);
  };
  const held: (() => Promise<void> | void)[] = [forget];
  const leaving = (): void => {
    if (held.length > 0) leavingHere.add(real);
  };
  const release = async (): Promise<void> => {
    for (let next = held.pop(); next !== undefined; next = held.pop()) {
      try {
        await next();
      } catch {
        // A disk that refuses this one must not keep the others.
      }
    }
  };
  let keepsMark = false;
  try {
    const afterCrash = await takeLocks(real, held, () => keepsMark);
    return { afterCrash, keepCrashMark: (on) => void (keepsMark = on), leaving, release };
  } catch (error) {
    // Also what was taken before a disk was full, or descriptors ran out: the next start must find the directory free.
    await release();
    throw error;
  }
}

/**
 * @param held gets what gives each lock back, the last one first
 * @returns whether a former holder has left its name
 */
async function takeLocks(
  real: string,
  held: (() => Promise<void> | void)[],
  keepsMark: () => boolean,
): Promise<boolean> {
  const system = await retryWhileLocked(real, () => openLock(path.join(real, 'lock')));
  if (system === undefined) throw inUse(real, runningHolder(real));
  held.push(() => closed(system));
  const hold = await retryWhileLocked(real, async () => {
    const found = await holdFile(path.join(real, 'lock', 'HELD'));
    return found === 'taken' ? undefined : found;
  });
  // Where there is no such lock, the holder may still be known.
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
  // Before the locks go: behind them the file may be somebody else's.
  held.push(() =>
    retryWhileBusy(async () => {
      // The directory was replaced, and has another holder.
      if ((readHolder(file)?.pid ?? process.pid) !== process.pid) return;
      if (left && keepsMark()) fs.truncateSync(file);
      else fs.rmSync(file, { force: true });
    }),
  );
  await retryWhileBusy(async () => fs.writeFileSync(file, JSON.stringify(ownHolder(real))));
  if (leftByRelease) fs.rmSync(released, { force: true });
  return left;
}

/** Takes a lock that is free, or will be in a moment. @returns undefined when it is not */
async function retryWhileLocked<T>(dir: string, take: () => Promise<T | undefined>): Promise<T | undefined> {
  const end = systemClock.now() + lockWaitMs;
  for (;;) {
    const taken = await take();
    if (taken !== undefined || systemClock.now() >= end || runningHolder(dir) !== undefined) return taken;
    await rest();
  }
}

function rest(): Promise<void> {
  return new Promise((resolve) => {
    const timer = systemClock.setInterval(() => {
      systemClock.clearInterval(timer);
      resolve();
    }, restMs);
  });
}

/**
 * Waits while this process is closing what has the directory open. Never rejects: whether it is free now is for
 * {@link checkUnlocked} and {@link lockDataDir} to say.
 */
export async function untilLeft(dir: string, timeoutMs = leavingWaitMs): Promise<void> {
  let real: string;
  try {
    real = fs.realpathSync(dir);
  } catch {
    return;
  }
  if (!openHere.has(real)) return;
  const end = systemClock.now() + timeoutMs;
  // Once in any case: a close that was called a moment ago says so in a later turn.
  do await rest();
  while (leavingHere.has(real) && systemClock.now() < end);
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

function closed(store: OrderedStore): Promise<void> {
  return new Promise((resolve) => store.close(() => resolve()));
}

/** Looks at the lock without taking it. @throws CoterieError ERR_DATA_DIR_IN_USE when it is known to be held */
export function checkUnlocked(dir: string): void {
  const real = fs.realpathSync(dir);
  if (openHere.has(real)) throw inUse(real, process.pid);
  const holder = runningHolder(real);
  if (holder !== undefined) throw inUse(real, holder);
}

/** The process that the lock file names, if that very one is known to run. */
function runningHolder(dir: string): number | undefined {
  const holders = [holderName, releasedHolderName].map((name) => readHolder(path.join(dir, name)));
  return holders.find((holder) => holder !== undefined && isRunning(holder, dir))?.pid;
}

/** @param pid left out: only the system's lock says that somebody is there, in another container for example */
function inUse(dir: string, pid?: number): CoterieError {
  if (pid === process.pid && leavingHere.has(dir)) {
    const message = `the data directory ${dir} is still being closed by this process, whose disk is slow: try again in a moment`;
    return new CoterieError('ERR_DATA_DIR_IN_USE', { message, retryable: true });
  }
  const [by, cure] =
    pid === process.pid
      ? ['this process', 'close the peer or store that has it open']
      : [pid === undefined ? 'another process' : `process ${pid}`, 'stop that process first'];
  const message = `the data directory ${dir} is in use by ${by}: ${cure}, or choose another directory`;
  return new CoterieError('ERR_DATA_DIR_IN_USE', { message });
}
