import { execFile } from 'node:child_process';
import { closeSync, openSync, statfs, type StatsFs } from 'node:fs';
import type { FileResult } from './background-files.js';
import { isOutOfDescriptors } from './storage-error.js';

/** The result of Node's `statfs`. Only newer versions report `frsize`. */
type Told = Pick<StatsFs, 'type' | 'blocks' | 'bavail' | 'bsize'> & { readonly frsize?: number };

/** Up to the size of a memory page, `bsize` and `frsize` are equal or close enough. */
const plainBlockBytes = 4096;
/** A hung file system must not leave the `stat` process running. */
const askedMsMax = 5000;
/** Mounted file systems whose blocks are known. */
const mountsMax = 64;
const blockBytesOf = new Map<string, number>();

/** The free bytes available to this process on a directory's file system. */
export function freeBytes(path: string, done: FileResult<number>): void {
  statfs(path, (error, found) => {
    if (error === null) roomOf(path, found, (bytes) => done(undefined, bytes));
    else done(error);
  });
}

/** Converts a result of statfs(2) to free bytes. @param path any path in that file system */
export function roomOf(path: string, told: Told, done: (bytes: number) => void): void {
  blockBytes(path, told, (bytes) => done(told.bavail * bytes));
}

/**
 * The unit of the block counts of statfs(2), which is `f_frsize` (POSIX, sys/statvfs.h).
 *
 * Older versions of Node.js report only `f_bsize`, which on Linux is the preferred size of a transfer. On a folder that
 * Docker Desktop shares, it is 256 times as large, so a full disk would look empty. The program `stat` then reports the
 * unit, once per mount. Without that program, `f_bsize` is used.
 *
 * @param path any path in that file system
 */
export function blockBytes(path: string, told: Told, done: (bytes: number) => void): void {
  const { type, blocks, bsize, frsize } = told;
  const mount = `${type} ${blocks} ${bsize}`;
  const known = frsize ?? blockBytesOf.get(mount);
  if (known !== undefined && known > 0) done(known);
  else if (process.platform !== 'linux' || bsize <= plainBlockBytes) done(bsize);
  else {
    execFile('stat', ['-f', '-c', '%S', '--', path], { cwd: '/', timeout: askedMsMax }, (error, said) => {
      const bytes = error === null && Number(said) > 0 ? Number(said) : bsize;
      if (blockBytesOf.size >= mountsMax) blockBytesOf.clear();
      // If `stat` could not start for lack of a file descriptor, the next call tries again.
      if (!isOutOfDescriptors(error)) blockBytesOf.set(mount, bytes);
      done(bytes);
    });
  }
}

/** Whether this process may open so many more files. Takes some microseconds: the root directory is in memory. */
export function mayOpen(files: number): boolean {
  const opened: number[] = [];
  try {
    while (opened.length < files) opened.push(openSync('/', 'r'));
    return true;
  } catch (error) {
    // Other errors, as on systems that cannot open a directory, do not indicate a lack of descriptors.
    return !isOutOfDescriptors(error);
  } finally {
    for (const file of opened) closeSync(file);
  }
}
