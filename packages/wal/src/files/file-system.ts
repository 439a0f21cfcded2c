import { isBusy } from '@coterie/system';
import { systemErrorCode } from './storage-error.js';

/**
 * An open file. Belongs to the {@link FileSystem} or `BackgroundFiles` that opened it; with `node:fs` a
 * descriptor that both share.
 */
export type FileHandle = number;

/**
 * `read`: must exist. `write`: must exist, for reading and writing. `create`: must not exist, for reading and writing.
 */
export type OpenMode = 'read' | 'write' | 'create';

/**
 * The synchronous file operations that durable storage needs. Use them on threads that may block: the log's own, and
 * any thread at startup. On a running event loop, use `BackgroundFiles`.
 *
 * Failures are system errors as `node:fs` throws them, with a `code` such as `ENOENT`, `EIO` or `ENOSPC`. A call may
 * wait briefly for a file that another program has open, and then fails with `EBUSY`. With `whenBusy: 'fail'`, it does
 * not wait.
 *
 * Data survives a power loss after {@link datasync} of its file. A created, renamed or removed name survives after
 * {@link syncDirectory} of its directory. In POSIX, neither implies the other.
 */
export interface FileSystem {
  open(path: string, mode: OpenMode, whenBusy?: 'fail'): FileHandle;
  close(file: FileHandle): void;
  /**
   * Fills `into` from `position` on.
   * @returns how many bytes there were: fewer than asked for only at the end of the file
   */
  read(file: FileHandle, into: Uint8Array, position: number): number;
  /** Writes all of `bytes`, or throws; the file grows (with zeros before `position`) where it must. */
  write(file: FileHandle, bytes: Uint8Array, position: number): void;
  /** Makes contents and size durable. After a failure, the data's state is unknown even if a second call succeeds. */
  datasync(file: FileHandle): void;
  /** {@link datasync} and all other metadata. */
  sync(file: FileHandle): void;
  truncate(file: FileHandle, size: number): void;
  /** In bytes. */
  size(file: FileHandle): number;
  /** The whole content. */
  readFile(path: string): Uint8Array;
  /** Replaces what `to` names, atomically. */
  rename(from: string, to: string, whenBusy?: 'fail'): void;
  unlink(path: string, whenBusy?: 'fail'): void;
  /** Makes the directory and its missing parents, and makes their names durable. Fine when it is there already. */
  mkdir(path: string): void;
  /** Names in a directory, sorted by code unit. */
  readdir(path: string): string[];
  exists(path: string): boolean;
  /** Makes the names in a directory durable. */
  syncDirectory(path: string): void;
  /**
   * Opens a directory, so that {@link sync} of it does what {@link syncDirectory} does, and needs no further
   * descriptor. Omitted if a directory cannot be held open.
   */
  openDirectory?(path: string): FileHandle;
}

/**
 * Removes a file that is not needed any more, without waiting for a program that has it open.
 *
 * @returns false if the file is busy, and still exists
 */
export function removeUnlessBusy(fs: FileSystem, path: string): boolean {
  try {
    fs.unlink(path, 'fail');
  } catch (error) {
    if (isBusy(error)) return false;
    // Windows completes an earlier removal when the other program closes the file.
    if (systemErrorCode(error) !== 'ENOENT') throw error;
  }
  return true;
}

/** Writes `bytes` under `path` so that a crash leaves the old file or the new one, whole, and never neither. */
export function writeFileAtomically(fs: FileSystem, path: string, bytes: Uint8Array): void {
  const temporary = `${path}.tmp`;
  // The leftover of an earlier crash. Temporary files are never read.
  if (fs.exists(temporary)) fs.unlink(temporary);
  const file = fs.open(temporary, 'create');
  try {
    fs.write(file, bytes, 0);
    // Before the rename: otherwise the new name can become durable before the bytes it names (as ext4 once did with
    // zero-length files).
    fs.sync(file);
  } finally {
    fs.close(file);
  }
  fs.rename(temporary, path);
  fs.syncDirectory(parentOf(path));
}

/** The directory that holds a name. */
function parentOf(path: string): string {
  const trimmed = path.replace(/\/+$/, '');
  const cut = trimmed.lastIndexOf('/');
  if (cut > 0) return trimmed.slice(0, cut);
  return cut === 0 ? '/' : '.';
}
