import { access } from 'node:fs/promises';
import type { Level } from './classic-page.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { LevelVersion } from './files/level-manifest.js';
import { compactionSpace, oversizedTables } from './files/compaction-space.js';

/**
 * Bytes of batches from which on closing moves them from the log of LevelDB into tables: that of LevelDB's own write
 * buffer. Otherwise the next opening would have to, in its own memory.
 */
const flushOnCloseBytes = 4 * 1024 * 1024;

/** Tables of a store that are merged at little cost, however often: then that is done while it is open as well. */
const smallStoreBytes = 16 * 1024 * 1024;
/**
 * From so many bytes of batches on. Each is written by another thread of the shared pool, and the C library keeps what
 * one of them has taken: it would come to four times the memory of LevelDB.
 */
const smallStoreFlushBytes = 1024 * 1024;

/** Before and behind all records of a store. */
const ends = ['\0', '\u00ff'] as const;

/** When LevelDB puts its tables in order, and what that takes. */
export class LevelTables {
  readonly #level: Level;
  readonly #fence: SnapshotFence;
  /** Paths of the oversized tables that LevelDB may not have split yet. */
  #oversized: readonly string[];
  /** Since LevelDB was told to make a table of its memory. */
  #writtenBytes = 0;
  #flushing: Promise<void> | undefined;
  #closing = false;

  constructor(level: Level, fence: SnapshotFence, directory: string, opened: LevelVersion | undefined) {
    this.#level = level;
    this.#fence = fence;
    const numbers = opened === undefined ? [] : oversizedTables(opened);
    this.#oversized = numbers.map((number) => `${directory}/${String(number).padStart(6, '0')}.ldb`);
  }

  /** A batch of so many bytes was written. */
  written(bytes: number): void {
    this.#writtenBytes += bytes;
    if (this.#closing || this.#writtenBytes < smallStoreFlushBytes) return;
    this.#flushing ??= this.#flushIfSmall().finally(() => (this.#flushing = undefined));
  }

  /** @see OrderedStore.mergeBytes */
  async mergeBytes(newBytes: number): Promise<number> {
    const paths = this.#oversized;
    const found = await Promise.allSettled(paths.map((path) => access(path)));
    this.#oversized = paths.filter((_, at) => found[at]?.status === 'fulfilled');
    const stored = await this.#level.approximateSize(...ends).catch(() => Infinity);
    return compactionSpace(stored + newBytes, this.#oversized.length > 0);
  }

  /** Before LevelDB is closed. */
  async close(): Promise<void> {
    this.#closing = true;
    await this.#flushing;
    if (this.#writtenBytes >= flushOnCloseBytes) await this.#flush();
  }

  /**
   * A small store is written again and again, and LevelDB would hold each version of its records until they fill the
   * write buffer, for which only large ones have a use.
   */
  async #flushIfSmall(): Promise<void> {
    const bytes = await this.#level.approximateSize(...ends).catch(() => Infinity);
    if (bytes <= smallStoreBytes) await this.#flush();
  }

  /**
   * Of a range that holds nothing: LevelDB writes its memory to a table first, and then finds nothing to compact. Where
   * that fails nothing is lost, its log still has everything.
   */
  async #flush(): Promise<void> {
    this.#writtenBytes = 0;
    await this.#fence.writing(() => this.#level.compactRange('\0', '\0')).catch(() => undefined);
  }
}
