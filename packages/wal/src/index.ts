/**
 * A write-ahead log for Raft: checksummed binary segments, written by a dedicated thread, and the file system layer
 * below it.
 *
 * @packageDocumentation
 * @example
 * ```ts
 * import { nodeFileSystem, ThreadWalRunner, Wal, type WalOptions } from '@coterie/wal';
 *
 * export const openLog = (dir: string, options: Omit<WalOptions, 'dir' | 'fs' | 'runner'>) =>
 *   Wal.open({ ...options, dir, fs: nodeFileSystem, runner: new ThreadWalRunner() });
 * ```
 */

// ---- the log
export { headerBytes, lengthAt, recordBytes, sealRecord, segmentName, viewOf } from './log/format.js';
export { InlineWalRunner, type InlineWalRunnerOptions } from './log/inline-wal-runner.js';
export type { ReplayedLog } from './log/replayed-log.js';
export type { SegmentBytes } from './log/segment-bytes.js';
export { corrupt } from './log/segment-reader.js';
export { ThreadWalRunner } from './log/thread-wal-runner.js';
export { Wal, type LogToReplay, type LogToResume, type WalOptions } from './log/wal.js';
export type { WalRunner } from './log/wal-runner.js';
export type { WalThreadData, WalThreadFailure } from './log/wal-thread.js';

// ---- files
export type { BackgroundFiles } from './files/background-files.js';
export { crc32c } from './files/crc32c.js';
export { removeUnlessBusy, writeFileAtomically, type FileHandle, type FileSystem } from './files/file-system.js';
export { blockBytes } from './files/free-space.js';
export { MemoryDisk, type MemoryDiskOptions } from './files/memory-disk.js';
export { nodeBackgroundFiles, nodeFileSystem } from './files/node-files.js';
export {
  isOutOfDescriptors,
  isOutOfSpace,
  noSpaceError,
  readError,
  storageError,
  systemErrorCode,
} from './files/storage-error.js';
export { DirectoryGuard } from './files/directory-guard.js';
