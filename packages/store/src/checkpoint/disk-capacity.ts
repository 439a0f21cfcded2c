import type { BackgroundFiles } from '@coterie/wal';
import type { OrderedStore } from '../ordered/ordered-store.js';

/** LevelDB writes a record to its log, then to a table, and only then deletes the log. At most two logs exist. */
const logsBytes = 32 * 1024 * 1024;
/** The table that LevelDB flushes its earlier memtable to. */
const memoryTableBytes = 16 * 1024 * 1024;
/** Additional files that LevelDB may open for a batch: a log, new tables and compaction inputs. */
const filesMax = 8;

/** Checks for free space and file descriptors before a batch. After one failed write, LevelDB refuses all others. */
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

  /** A description of the shortage, if the disk cannot take `recordBytes` in these stores. */
  async spaceShortage(recordBytes: number, ...stores: readonly OrderedStore[]): Promise<string | undefined> {
    const free = await this.#freeBytes();
    if (free === undefined) return undefined;
    let bytes = recordBytes + Math.min(recordBytes, logsBytes);
    for (const store of stores) bytes += memoryTableBytes + ((await store.mergeBytes?.(recordBytes)) ?? 0);
    return free < bytes ? `the disk has ${free} bytes free, but a checkpoint needs ${bytes}` : undefined;
  }

  /** Undefined if unknown. The write is then attempted. */
  #freeBytes(): Promise<number | undefined> {
    return new Promise((resolve) => {
      if (this.#files.freeBytes === undefined) resolve(undefined);
      else this.#files.freeBytes(this.#directory, (_error, bytes) => resolve(bytes));
    });
  }
}
