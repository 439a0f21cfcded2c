import { CoterieError } from '@coterie/errors';
import type { ClassicLevel } from 'classic-level';
import { levelReadError } from './classic-error.js';
import type { OrderedEntry, OrderedRange } from '../ordered/ordered-store.js';
import type { SnapshotFence } from '../ordered/snapshot-fence.js';
import type { PageReader } from '../ordered/checked-cursor.js';

export type Level = ClassicLevel<string, Uint8Array>;
export type LevelSnapshot = ReturnType<Level['snapshot']>;

/** Records in one page; the byte limit is the one that counts for large values. */
const pageRecords = 1_000;
const spareRecords = 32;

/**
 * How many records the next page of a cursor asks for. classic-level reserves 64 bytes for each, and frees them only in
 * a full garbage collection, for which V8 sees no need. At 1,000 per page, a scan of large values held hundreds of MiB.
 */
export class PageEstimate {
  records = pageRecords;

  update(asked: number, found: number): void {
    this.records = Math.min(pageRecords, found === asked ? 4 * found : found + spareRecords);
  }
}

/** The iterator methods used here. The library's overloads lose the types of key and value. */
interface LevelIterator {
  nextv(size: number): Promise<OrderedEntry[]>;
  close(): Promise<void>;
}

/** A page of LevelDB, with an iterator of its own. */
export class ClassicPage implements PageReader {
  readonly #iterator: LevelIterator;
  readonly #signal = new AbortController().signal;
  readonly #pageRecords: number;
  readonly #estimate: PageEstimate;
  readonly #released: () => void;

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
    this.#pageRecords = Math.min(estimate.records, range.pageRecords ?? pageRecords);
    try {
      this.#iterator = level.iterator({
        gte: range.start,
        lt: range.end,
        reverse: range.reverse,
        highWaterMarkBytes: range.pageBytes,
        fillCache: false,
        signal: this.#signal,
        ...over,
      });
    } catch (error) {
      this.#released();
      throw levelReadError(error);
    }
  }

  async read(): Promise<readonly OrderedEntry[]> {
    try {
      const page = await this.#iterator.nextv(this.#pageRecords);
      this.#estimate.update(this.#pageRecords, page.length);
      return page;
    } catch (error) {
      throw levelReadError(error);
    }
  }

  /**
   * classic-level checks an iterator's status only when a read ends early: at the end of the range, or by abort. So
   * this starts one more read that is already aborted. It only dispatches the event, because with an aborted signal the
   * call would be rejected before it reaches LevelDB.
   */
  async check(): Promise<boolean> {
    this.#signal.dispatchEvent(new Event('abort'));
    let more: readonly OrderedEntry[];
    try {
      more = await this.#iterator.nextv(1);
    } catch (error) {
      if ((error as { code?: unknown }).code === 'LEVEL_ABORTED') return false;
      throw levelReadError(error);
    }
    // At the end of the range the result is empty, and `read` has already checked the status.
    if (more.length === 0) return true;
    throw new CoterieError('ERR_STORAGE', { message: 'LevelDB did not report whether a page is complete' });
  }

  close(): void {
    this.#iterator.close().then(this.#released, this.#released);
  }
}
