import { CoterieError } from '@coterie/errors';
import type { ClassicLevel } from 'classic-level';
import { levelReadError } from './classic-error.js';
import { reportNativeGarbage } from './native-garbage.js';
import type { OrderedEntry, OrderedRange } from '../ordered/ordered-store.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { PageReader } from '../ordered/checked-cursor.js';

export type Level = ClassicLevel<string, Uint8Array>;
export type LevelSnapshot = ReturnType<Level['snapshot']>;

/** Records in one page; the byte limit is the one that counts for large values. */
const pageRecords = 1_000;
const spareRecords = 8;
/** After a full read, the next one asks for at least this many times the records so far. */
const readGrowth = 8;
/** Enough for several long ranges that start together. */
const creditMax = 16 * pageRecords;
/** What classic-level reserves for each record that a read asks for. */
const slotBytes = 64;
/** The rest of a closed native iterator, roughly. */
const iteratorBytes = 1024;
/** LevelDB ends a block of a table at this size. */
const blockBytes = 4096;
/** A record in a block has three lengths and a sequence number (LevelDB's table/block_builder.cc). */
const recordOverheadBytes = 11;

/**
 * How many records the first read of a page asks for. classic-level reserves 64 bytes for each, and frees them only in
 * a full garbage collection, for which V8 sees no need. At 1,000 per page, short ranges would hold hundreds of MiB.
 *
 * The estimate is a decaying maximum of the recent pages. So reservations stay in proportion to the records found, and
 * a mix of short and long ranges seldom needs a second read.
 */
export class PageEstimate {
  /** Earned by the records found, so that it keeps that proportion. */
  #credit = creditMax;

  constructor(public records = spareRecords) {}

  /** How many records a second read may ask for. Each read waits for the thread pool, so a third should be rare. */
  takeCredit(wanted: number): number {
    const taken = Math.min(wanted, this.#credit);
    this.#credit -= taken;
    return taken;
  }

  update(found: number): void {
    this.records = Math.max(found + spareRecords, Math.floor(this.records * (7 / 8)));
    this.#credit = Math.min(creditMax, this.#credit + found + spareRecords);
  }
}

function bytesOf(entries: readonly OrderedEntry[]): number {
  return entries.reduce((sum, [key, value]) => sum + key.length + value.length, 0);
}

/** Keys do not count, because a block omits their shared prefixes. */
function fillsBlock(entries: readonly OrderedEntry[]): boolean {
  return entries.reduce((sum, [, value]) => sum + recordOverheadBytes + value.length, 0) >= blockBytes;
}

/** The iterator methods used here. The library's overloads lose the types of key and value. */
interface LevelIterator {
  nextv(size: number): Promise<OrderedEntry[]>;
  seek(key: string): void;
  close(): Promise<void>;
}

/**
 * Aborts an iterator's native reads. With a real signal that is aborted, a read would be rejected before it reaches
 * LevelDB.
 */
class NativeAbort {
  abort: (() => void) | undefined;

  addEventListener(_type: 'abort', listener: () => void): void {
    this.abort = listener;
  }

  removeEventListener(): void {
    this.abort = undefined;
  }
}

/** A page of LevelDB, with an iterator of its own. */
export class ClassicPage implements PageReader {
  readonly #iterator: LevelIterator;
  readonly #signal = new NativeAbort();
  readonly #range: OrderedRange;
  readonly #estimate: PageEstimate;
  readonly #released: () => void;
  /** The result of the last read, of which the native iterator has a copy. */
  #lastRead: readonly OrderedEntry[] = [];
  #endedWithoutError = false;
  #slots = 0;

  /** @throws an error of classic-level when the store is closed */
  constructor(
    level: Level,
    fence: SnapshotFence,
    range: OrderedRange,
    over: { snapshot?: LevelSnapshot },
    estimate: PageEstimate,
  ) {
    this.#estimate = estimate;
    this.#released = fence.read();
    this.#range = range;
    try {
      this.#iterator = level.iterator({
        gte: range.start,
        lt: range.end,
        reverse: range.reverse,
        highWaterMarkBytes: range.pageBytes,
        fillCache: false,
        signal: this.#signal as unknown as AbortSignal,
        ...over,
      });
    } catch (error) {
      this.#released();
      throw levelReadError(error);
    }
  }

  async read(): Promise<readonly OrderedEntry[]> {
    const recordsMax = Math.min(pageRecords, this.#range.pageRecords ?? pageRecords);
    let page: readonly OrderedEntry[] = [];
    let asked = Math.min(recordsMax, this.#estimate.records);
    try {
      for (;;) {
        this.#slots = Math.max(this.#slots, asked);
        this.#lastRead = await this.#iterator.nextv(asked);
        page = page.concat(this.#lastRead);
        if (this.#lastRead.length < asked) break;
        // The library applies the byte limit to each read, not to their sum.
        const fitting = Math.ceil((page.length * this.#range.pageBytes) / Math.max(1, bytesOf(page)));
        const left = Math.min(recordsMax, fitting) - page.length;
        if (left <= 0) break;
        asked = Math.min(left, Math.max(readGrowth * page.length, this.#estimate.takeCredit(left)));
      }
    } catch (error) {
      throw levelReadError(error);
    }
    this.#estimate.update(page.length);
    return page;
  }

  /**
   * classic-level checks an iterator's status only when a read ends early: at the end of the range, or by abort. So
   * this starts one more read that is already aborted. That also frees the native copy of the last read.
   */
  async check(): Promise<boolean> {
    this.#signal.abort?.();
    let more: readonly OrderedEntry[];
    try {
      more = await this.#iterator.nextv(1);
    } catch (error) {
      if ((error as { code?: unknown }).code === 'LEVEL_ABORTED') return false;
      throw levelReadError(error);
    }
    // At the end of the range the result is empty, and `read` has already checked the status.
    this.#endedWithoutError = more.length === 0;
    if (this.#endedWithoutError) return true;
    throw new CoterieError('ERR_STORAGE', { message: 'LevelDB did not report whether a page is complete' });
  }

  close(): void {
    if (this.#endedWithoutError && fillsBlock(this.#lastRead)) {
      // It rejects, as every aborted read does. The page is already checked, so no result depends on it.
      this.#freeLastRead().catch(() => undefined);
    }
    const keptBytes = this.#endedWithoutError ? Math.min(blockBytes, bytesOf(this.#lastRead)) : 0;
    reportNativeGarbage(iteratorBytes + this.#slots * slotBytes + keptBytes);
    // The library waits for a read in progress.
    this.#iterator.close().then(this.#released, this.#released);
  }

  /**
   * A closed iterator keeps the copy of its last read until a full garbage collection. Only another read frees it, and
   * at the end of the range only a seek allows another read.
   *
   * The seek runs on the event loop, so its target is the last key: that is live in the iterator's snapshot, and its
   * blocks were just read. Other targets may pass any number of tombstones. One outside the range makes the library
   * step beyond the store's last key, which can abort the process.
   *
   * Less than a block is not worth a trip to the thread pool. It may also be the store's only block: if the seek found
   * damage there, the library would take the same step.
   */
  async #freeLastRead(): Promise<void> {
    const [key] = this.#lastRead.at(-1)!;
    // A damaged key that is not UTF-8 would be encoded to other bytes, which may be outside the range.
    if (key.includes('\ufffd')) return;
    this.#iterator.seek(key);
    await this.#iterator.nextv(1);
  }
}
