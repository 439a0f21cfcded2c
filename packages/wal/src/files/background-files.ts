import type { FileHandle, OpenMode } from './file-system.js';

/** Called once, never synchronously. */
export type FileDone = (error?: Error) => void;
/** As {@link FileDone}, with a result when there is no error. */
export type FileResult<T> = (error: Error | undefined, result?: T) => void;

/**
 * Asynchronous file operations for work outside the commit path, such as history and received snapshots.
 *
 * They use callbacks instead of promises, so that a simulator controls the order of completion. Concurrent operations
 * on one file or name are unordered: to order two, wait for the first. The caller limits how many are in flight.
 * Semantics, durability and errors are those of {@link FileSystem}.
 */
export interface BackgroundFiles {
  open(path: string, mode: OpenMode, done: FileResult<FileHandle>): void;
  close(file: FileHandle, done: FileDone): void;
  /** The result is the number of bytes read, which is less than `into.length` only at the end of the file. */
  read(file: FileHandle, into: Uint8Array, position: number, done: FileResult<number>): void;
  /** `bytes` must not change until `done`. To append, write at the size that the caller keeps. */
  write(file: FileHandle, bytes: Uint8Array, position: number, done: FileDone): void;
  datasync(file: FileHandle, done: FileDone): void;
  sync(file: FileHandle, done: FileDone): void;
  truncate(file: FileHandle, size: number, done: FileDone): void;
  size(file: FileHandle, done: FileResult<number>): void;
  rename(from: string, to: string, done: FileDone): void;
  unlink(path: string, done: FileDone): void;
  mkdir(path: string, done: FileDone): void;
  readdir(path: string, done: FileResult<string[]>): void;
  syncDirectory(path: string, done: FileDone): void;
  /** The free bytes available to this process on the directory's file system. Omitted if unknown. */
  freeBytes?(path: string, done: FileResult<number>): void;
  /** Whether this process can open this many more files. Omitted if unknown. */
  mayOpen?(files: number): boolean;
}
