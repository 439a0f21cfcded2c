import { CoterieError } from '@coterie/errors';
import { sameLock, setImmediate } from '@coterie/system';
import type { BackgroundFiles, FileDone } from './background-files.js';
import type { FileSystem } from './file-system.js';
import { nodeBackgroundFiles, nodeFileSystem } from './node-files.js';

/**
 * The real disk, for as long as a locked data directory is at its path. Once it is deleted or replaced, open files
 * would accept writes that no restart finds, and paths would lead to the files of another owner.
 */
export class DirectoryGuard {
  readonly files: FileSystem = {
    ...nodeFileSystem,
    open: (...args) => this.checked(nodeFileSystem).open(...args),
    rename: (...args) => this.checked(nodeFileSystem).rename(...args),
    unlink: (...args) => this.checked(nodeFileSystem).unlink(...args),
    mkdir: (path) => this.checked(nodeFileSystem).mkdir(path),
  };
  readonly background: BackgroundFiles = {
    ...nodeBackgroundFiles,
    open: (path, mode, done) => this.#orFail(done)?.open(path, mode, done),
    write: (file, bytes, at, done) => this.#orFail(done)?.write(file, bytes, at, done),
    rename: (from, to, done) => this.#orFail(done)?.rename(from, to, done),
    unlink: (path, done) => this.#orFail(done)?.unlink(path, done),
    mkdir: (path, done) => this.#orFail(done)?.mkdir(path, done),
  };
  /** Undefined until it is locked. */
  dir: string | undefined;
  #isInPlace: (() => boolean) | undefined;

  /** Call it when the directory was locked. */
  watch(dir: string): void {
    this.dir = dir;
    this.#isInPlace = sameLock(dir);
  }

  /** Returns its argument. @throws CoterieError ERR_STORAGE if the directory is gone */
  checked<T>(value: T): T {
    if (this.#isInPlace?.() === false) throw this.#gone();
    return value;
  }

  #orFail(done: FileDone): BackgroundFiles | undefined {
    if (this.#isInPlace?.() !== false) return nodeBackgroundFiles;
    setImmediate(() => done(this.#gone()));
    return undefined;
  }

  #gone(): Error {
    const message = `the data directory ${this.dir} or its file lock/LOCK was deleted or replaced while it was open`;
    return new CoterieError('ERR_STORAGE', { message });
  }
}
