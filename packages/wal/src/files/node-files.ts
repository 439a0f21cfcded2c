import {
  close,
  closeSync,
  constants,
  existsSync,
  fdatasync,
  fdatasyncSync,
  fstat,
  fstatSync,
  fsync,
  fsyncSync,
  ftruncate,
  ftruncateSync,
  mkdirSync,
  open,
  openSync,
  read,
  readdir,
  readdirSync,
  readFileSync,
  readSync,
  renameSync,
  statSync,
  unlinkSync,
  write,
  writeSync,
} from 'node:fs';
import { open as openHandle, rename, unlink } from 'node:fs/promises';
import { basename, dirname, resolve } from 'node:path';
import { callbackify, promisify } from 'node:util';
import type { BackgroundFiles, FileDone, FileResult } from './background-files.js';
import type { FileHandle, FileSystem, OpenMode } from './file-system.js';
import { freeBytes, mayOpen } from './free-space.js';
import { systemErrorCode } from './storage-error.js';
import { isBusy, retryWhileBusy, retryWhileBusySync, setImmediate, syncFile } from '@coterie/system';

const openFlags: Readonly<Record<OpenMode, number>> = {
  read: constants.O_RDONLY,
  write: constants.O_RDWR,
  create: constants.O_RDWR | constants.O_CREAT | constants.O_EXCL,
};

/** Files hold an application's data: for their owner only. */
const filePermissions = 0o600;
const directoryPermissions = 0o700;

/** How long a removal in the background waits for a busy file. Short, because its callers try again later. */
const unlinkWaitMs = 1000;

/**
 * Windows has no documented way to sync a directory. Flushing a file also flushes its metadata, so a rename is followed
 * by a flush of the renamed file. NTFS journals name changes in order, which then covers the earlier ones too.
 */
const directoriesSync = process.platform !== 'win32';

function systemError(code: string, syscall: string, reason: string): Error {
  return Object.assign(new Error(`${code}: ${reason}`), { code, syscall });
}

function readFully(file: FileHandle, into: Uint8Array, position: number): number {
  let got = 0;
  while (got < into.length) {
    const count = readSync(file, into, got, into.length - got, position + got);
    if (count === 0) break;
    got += count;
  }
  return got;
}

function writeFully(file: FileHandle, bytes: Uint8Array, position: number): void {
  // A signal or a nearly full disk can cause a short write without an error. Writing the rest then succeeds or reports
  // the cause.
  for (let put = 0; put < bytes.length;) put += writeSync(file, bytes, put, bytes.length - put, position + put);
}

function syncDirectory(path: string): void {
  if (!directoriesSync) return;
  const directory = openSync(path, constants.O_RDONLY);
  try {
    fsyncSync(directory);
  } finally {
    closeSync(directory);
  }
}

function retryUnless<T>(whenBusy: 'fail' | undefined, act: () => T): T {
  return whenBusy === 'fail' ? act() : retryWhileBusySync(act);
}

function renameFile(from: string, to: string): void {
  if (directoriesSync) {
    renameSync(from, to);
    return;
  }
  // Opened first, so that a busy file always means that nothing was renamed.
  const file = openSync(from, constants.O_RDWR);
  try {
    renameSync(from, to);
    fsyncSync(file);
  } finally {
    closeSync(file);
  }
}

async function renameFileLater(from: string, to: string): Promise<void> {
  const file = directoriesSync ? undefined : await openHandle(from, constants.O_RDWR);
  try {
    await rename(from, to);
    await syncFile(file);
  } finally {
    await file?.close();
  }
}

function unlinkFile(path: string, whenBusy?: 'fail'): void {
  let pending = false;
  retryUnless(whenBusy, () => {
    if (!pending) unlinkSync(path);
    // Windows may only mark an open file for deletion. Its name then stays taken, and the file survives a power loss.
    pending = process.platform === 'win32' && readdirSync(dirname(path)).includes(basename(path));
    if (pending) throw systemError('EBUSY', 'unlink', `another program has '${path}' open`);
  });
}

/**
 * Makes one level at a time and syncs the name of each before the next: so of the levels that an earlier process made
 * before it died only the deepest can be unsynced, and its name is synced here.
 */
function mkdir(path: string): void {
  const missing: string[] = [];
  let level = resolve(path);
  for (; !existsSync(level); level = dirname(level)) {
    // A root is its own parent. On Windows, it can be a drive or a share that is not there.
    if (level === dirname(level)) throw systemError('ENOENT', 'mkdir', `the drive ${level} does not exist`);
    missing.push(level);
  }
  // Windows would report a missing path.
  if (missing.length > 0 && !statSync(level).isDirectory()) throw systemError('ENOTDIR', 'mkdir', `${level} is a file`);
  syncNameOf(level);
  for (const made of missing.reverse()) {
    makeDirectory(made);
    syncDirectory(dirname(made));
  }
}

/** Not `recursive`, which never comes back where a level cannot be made, as below /proc (Node 20). */
function makeDirectory(path: string): void {
  try {
    mkdirSync(path, directoryPermissions);
  } catch (error) {
    // Another caller created it first.
    if (systemErrorCode(error) !== 'EEXIST') throw error;
  }
}

/** Syncs the name of an existing directory. If its parent is unreadable, we did not create it. */
function syncNameOf(existing: string): void {
  try {
    syncDirectory(dirname(existing));
  } catch (error) {
    const code = systemErrorCode(error);
    if (code !== 'EACCES' && code !== 'EPERM') throw error;
  }
}

/** {@link FileSystem} over `node:fs`. */
export const nodeFileSystem: FileSystem = {
  open: (path, mode, whenBusy) => retryUnless(whenBusy, () => openSync(path, openFlags[mode], filePermissions)),
  close: closeSync,
  read: readFully,
  write: writeFully,
  datasync: fdatasyncSync,
  sync: fsyncSync,
  truncate: ftruncateSync,
  size: (file) => fstatSync(file).size,
  readFile: (path) => {
    // Not the Buffer itself: its `slice` makes views where that of a Uint8Array copies.
    const { buffer, byteOffset, length } = retryWhileBusySync(() => readFileSync(path));
    return new Uint8Array(buffer, byteOffset, length);
  },
  rename: (from, to, whenBusy) => retryUnless(whenBusy, () => renameFile(from, to)),
  unlink: unlinkFile,
  mkdir,
  readdir: (path) => readdirSync(path).sort(),
  exists: existsSync,
  syncDirectory,
  ...(directoriesSync ? { openDirectory: (path: string) => openSync(path, constants.O_RDONLY) } : {}),
};

/** Node reports success with null, and the port with undefined. */
const plain =
  (done: FileDone) =>
  (error: Error | null): void =>
    error === null ? done() : done(error);

const withResult =
  <T>(done: FileResult<T>) =>
  (error: Error | null, result?: T): void =>
    error === null ? done(undefined, result) : done(error);

/** Calls `done` outside the promise, where an exception of its own would become a rejection. */
function patiently<T>(act: () => Promise<T>, done: FileResult<T>, ms?: number): void {
  callbackify(() => retryWhileBusy(act, isBusy, ms))(withResult(done));
}

function readOn(file: FileHandle, into: Uint8Array, at: number, got: number, done: FileResult<number>): void {
  read(file, into, got, into.length - got, at + got, (error, count) => {
    if (error !== null) done(error);
    else if (count === 0 || got + count === into.length) done(undefined, got + count);
    else readOn(file, into, at, got + count, done);
  });
}

function writeOn(file: FileHandle, bytes: Uint8Array, at: number, put: number, done: FileDone): void {
  write(file, bytes, put, bytes.length - put, at + put, (error, count) => {
    if (error !== null) done(error);
    else if (put + count === bytes.length) done();
    else if (count === 0) done(systemError('EIO', 'write', 'a write of some bytes wrote none'));
    else writeOn(file, bytes, at, put + count, done);
  });
}

function syncDirectoryLater(path: string, done: FileDone): void {
  if (!directoriesSync) {
    setImmediate(done);
    return;
  }
  open(path, constants.O_RDONLY, (openError, directory) => {
    if (openError !== null) {
      done(openError);
      return;
    }
    fsync(directory, (error) => close(directory, (closeError) => plain(done)(error ?? closeError ?? null)));
  });
}

function mkdirLater(path: string, done: FileDone): void {
  // Rare and small, and its parents have to be synced in order: done in one go, off this turn.
  setImmediate(() => {
    try {
      mkdir(path);
    } catch (error) {
      done(error as Error);
      return;
    }
    done();
  });
}

/**
 * {@link BackgroundFiles} over `node:fs` and its thread pool, which is shared with the application: never for a commit.
 */
export const nodeBackgroundFiles: BackgroundFiles = {
  open: (path, mode, done) => patiently(() => promisify(open)(path, openFlags[mode], filePermissions), done),
  close: (file, done) => close(file, (error) => plain(done)(error ?? null)),
  read: (file, into, position, done) => readOn(file, into, position, 0, done),
  write: (file, bytes, position, done) => writeOn(file, bytes, position, 0, done),
  datasync: (file, done) => fdatasync(file, plain(done)),
  sync: (file, done) => fsync(file, plain(done)),
  truncate: (file, size, done) => ftruncate(file, size, plain(done)),
  size: (file, done) => fstat(file, (error, stats) => withResult(done)(error, error === null ? stats.size : undefined)),
  rename: (from, to, done) => patiently(() => renameFileLater(from, to), done),
  unlink: (path, done) => patiently(() => unlink(path), done, unlinkWaitMs),
  mkdir: mkdirLater,
  readdir: (path, done) =>
    readdir(path, (error, names) => withResult(done)(error, error === null ? names.sort() : undefined)),
  syncDirectory: syncDirectoryLater,
  freeBytes,
  mayOpen,
};
