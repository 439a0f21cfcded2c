import { access } from 'node:fs/promises';
import type { Level } from './classic-page.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { LevelVersion } from './files/level-manifest.js';
import { compactionSpace, oversizedTables } from './files/compaction-space.js';
import { Reclaimer } from './system-reclaimer.js';

/**
 * After this many written bytes (LevelDB's default write buffer), closing flushes LevelDB's memtable. Otherwise the
 * next open would replay the log into its own memory.
 */
const flushOnCloseBytes = 4 * 1024 * 1024;

/** A store up to this size is cheap to compact repeatedly, so it is also flushed while open. */
const smallStoreBytes = 16 * 1024 * 1024;
/**
 * A small store is flushed after this many written bytes. Batches are written by different pool threads, and the C
 * allocator retains memory per thread, which would quadruple LevelDB's memory.
 */
const smallStoreFlushBytes = 1024 * 1024;

/** Bounds around all keys of a store. */
const ends = ['\0', '\u00ff'] as const;

/** Forces flushes of LevelDB's memtable, and estimates the disk space for compaction. */
export class LevelTables {
  readonly reclaimer: Reclaimer;
  readonly #level: Level;
  readonly #fence: SnapshotFence;
  /** Paths of the oversized tables that LevelDB may not have split yet. */
  #oversized: readonly string[];
  /** Since the last forced flush. */
  #writtenBytes = 0;
  #flushing: Promise<void> | undefined;
  #closing = false;

  constructor(level: Level, fence: SnapshotFence, directory: string, opened: LevelVersion | undefined) {
    this.#level = level;
    this.#fence = fence;
    this.reclaimer = new Reclaimer(level, fence, directory, opened === undefined);
    const numbers = opened === undefined ? [] : oversizedTables(opened);
    this.#oversized = numbers.map((number) => `${directory}/${String(number).padStart(6, '0')}.ldb`);
  }

  /** A batch of so many bytes was written. */
  written(bytes: number): void {
    this.#writtenBytes += bytes;
    this.reclaimer.plan.written(bytes);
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
    await this.reclaimer.close();
    await this.#flushing;
    if (this.#writtenBytes >= flushOnCloseBytes) await this.#flush();
  }

  /**
   * A small store overwrites the same keys, and LevelDB would keep every version until the write buffer is full. Only
   * large stores benefit from that buffer's size.
   */
  async #flushIfSmall(): Promise<void> {
    const bytes = await this.#level.approximateSize(...ends).catch(() => Infinity);
    if (bytes <= smallStoreBytes) await this.#flush();
  }

  /** Compacts an empty range, which only flushes the memtable. A failure loses nothing: the log has the data. */
  async #flush(): Promise<void> {
    this.#writtenBytes = 0;
    await this.#fence.writing(() => this.#level.compactRange('\0', '\0')).catch(() => undefined);
  }
}
