import type { BackgroundFiles } from '@coterie/wal';
import type { OrderedStore } from '../ordered/ordered-store.js';

/** LevelDB writes records into its log, and then into a table before that log goes: two of them, at the most. */
const logsBytes = 32 * 1024 * 1024;
/** The table that LevelDB makes of what it had in memory before. */
const memoryTableBytes = 16 * 1024 * 1024;
/** Files that LevelDB opens for a batch beside those that it has open: a log, tables, what it merges. */
const filesMax = 8;

/** Whether LevelDB may be given a batch: after one write of its own that has failed it refuses everything. */
export class DiskCapacity {
  readonly #files: BackgroundFiles;
  readonly #directory: string;

  constructor(files: BackgroundFiles, directory: string) {
    this.#files = files;
    this.#directory = directory;
  }

  /** A description of the shortage of file descriptors, if there is one. */
  descriptorShortage(): string | undefined {
    if (this.#files.mayOpen?.(filesMax) !== false) return undefined;
    return `a checkpoint needs up to ${filesMax} file descriptors, but the process has fewer left`;
  }

  /** A description of the shortage of space, if so many bytes of records were written to these stores. */
  async spaceShortage(recordBytes: number, ...stores: readonly OrderedStore[]): Promise<string | undefined> {
    const free = await this.#freeBytes();
    if (free === undefined) return undefined;
    let bytes = recordBytes + Math.min(recordBytes, logsBytes);
    for (const store of stores) bytes += memoryTableBytes + ((await store.mergeBytes?.(recordBytes)) ?? 0);
    return free < bytes ? `the disk has ${free} bytes free, but a checkpoint needs ${bytes}` : undefined;
  }

  /** Undefined where it cannot be told: the write tells. */
  #freeBytes(): Promise<number | undefined> {
    return new Promise((resolve) => {
      if (this.#files.freeBytes === undefined) resolve(undefined);
      else this.#files.freeBytes(this.#directory, (_error, bytes) => resolve(bytes));
    });
  }
}
