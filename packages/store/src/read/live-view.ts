import { CoterieError } from '@coterie/errors';
import { nextTurn, type Defer } from '../completion.js';
import { behind } from '../images/deleted-runs.js';
import type { DiskImage, RecordCursor } from '../images/disk-image.js';
import type { Layers } from '../memory/layers.js';
import type { MemtableStack } from '../memory/memtable-stack.js';
import { nextPageRecords } from '../ordered/checked-cursor.js';
import type { PointReads } from './point-reads.js';
import { largeValueBytes } from './prefetch.js';
import type { ScanPacer } from './scan-pacer.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord, PageSize, StoreView, ViewRange } from '../types.js';

/** What a view reads from, as it was when the view was opened. */
export interface ViewSource {
  readonly image: DiskImage;
  readonly memtables: MemtableStack;
  /** The current state, for its caches. */
  readonly layers: Layers;
  readonly revision: number;
  readonly reads: PointReads;
  readonly pacer: ScanPacer;
  readonly defer: Defer;
  readonly closed: (error: () => Error) => void;
}

/** The first keys of a range in an image, and the records of those that the view still has. */
interface StoredPage {
  readonly keys: readonly BinaryKey[];
  readonly live: readonly KeyedRecord[];
}

const viewClosed = (): Error => new CoterieError('ERR_CLOSED', { message: 'the view is closed' });

/** The overhead counted per record, which bounds pages of empty values. */
export const pageRecordBytes = 64;
/** The most records of a page that is read from the cache. */
const memoryPageRecords = 512;

/**
 * The state at one revision: a disk image, and the memtables that were in front of it.
 *
 * Neither writes nor checkpoints change a view. Checkpoints preserve the image, a frozen memtable is immutable, and the
 * active one keeps replaced versions while views are open.
 */
export class LiveView implements StoreView {
  readonly revision: number;
  readonly #source: ViewSource;
  /** The cursors of unfinished scans. Each holds the image. */
  readonly #cursors = new Set<RecordCursor>();
  /** Creates the error for reads after the end. Lazy, because most views are never read after that. */
  #ended: (() => Error) | undefined;

  constructor(source: ViewSource) {
    this.#source = source;
    this.revision = source.revision;
    source.image.hold();
    source.memtables.active.openView();
  }

  /** The memtables that this view keeps in memory, even after their checkpoint. */
  get memtables(): MemtableStack {
    return this.#source.memtables;
  }

  async get(key: BinaryKey): Promise<KeyRecord | undefined> {
    this.#check();
    const version = this.#source.memtables.at(key, this.revision);
    return version === undefined ? this.#read(this.#source.reads.read(this.#source.image, key)) : version.record;
  }

  async *scan(what: ViewRange & PageSize): AsyncGenerator<readonly KeyedRecord[], undefined, undefined> {
    this.#check();
    const { memtables, defer } = this.#source;
    const { reverse } = what;
    let { pageRecords } = what;
    const storedPages = this.#storedPages(what);
    let rest = what.range;
    let stored: readonly KeyedRecord[] = [];
    let more = true;
    try {
      for (;;) {
        if (stored.length === 0 && more) {
          stored = (await storedPages.next()).value ?? [];
          this.#check();
          more = stored.length > 0;
        }
        const remembered = memtables.created(rest, reverse, this.revision);
        const { page, taken } = fillPage(stored, more, remembered, what, pageRecords);
        const last = page.at(-1);
        if (last === undefined) return;
        stored = stored.slice(taken);
        rest = behind(rest, last.key, reverse);
        pageRecords = nextPageRecords(pageRecords);
        yield page;
        // Also after the last page, so that a loop of small scans yields too.
        await nextTurn(defer);
        this.#check();
      }
    } finally {
      await storedPages.return();
    }
  }

  close(): Promise<void> {
    this.end(viewClosed);
    return Promise.resolve();
  }

  /** Ends the view. Every further read fails with the given error. */
  end(error: () => Error): void {
    if (this.#ended !== undefined) return;
    this.#ended = error;
    // A caller that stopped between two pages may never resume.
    for (const cursor of this.#cursors) cursor.close();
    this.#cursors.clear();
    this.#source.memtables.active.closeView();
    this.#source.image.release();
    this.#source.closed(error);
  }

  /** The records on disk with the memtables' changes, in pages that are not empty. Skips known runs of deleted keys. */
  async *#storedPages(what: ViewRange & PageSize): AsyncGenerator<readonly KeyedRecord[], void> {
    const { image, layers, revision } = this.#source;
    const { range, reverse, pageBytes } = what;
    let { pageRecords } = what;
    // What follows the last live record.
    let gap = range;
    let fits = true;
    // Consecutive pages share it: in an old image, a new cursor would pass all later deletes again.
    let cursor: RecordCursor | undefined;
    const closeCursor = (): void => {
      if (cursor !== undefined && this.#cursors.delete(cursor)) cursor.close();
      cursor = undefined;
    };
    try {
      for (let rest = image.deletedRuns.rest(gap, reverse, revision); ; pageRecords = nextPageRecords(pageRecords)) {
        const count = Math.min(pageRecords ?? Infinity, memoryPageRecords);
        const known = what.cached && image === layers.image ? layers.scanned.get(rest, reverse, count) : undefined;
        if (known?.length === 0 && gap !== range) return;
        const inMemory = known && (await this.#pageInMemory(known, what));
        this.#check();
        if (inMemory !== undefined) closeCursor();
        else this.#cursors.add((cursor ??= image.iterate(rest, reverse, pageBytes, pageRecords)));
        const page = inMemory ?? (await this.#pageOnDisk(cursor!, known !== undefined));
        const { keys, live } = page;
        if (what.cached && image === layers.image) {
          // The empty end of a range is worth remembering only if the page before it was remembered.
          if (keys.length > 0) fits = page === inMemory || this.#fitsInCache(page);
          if (fits && page !== inMemory) layers.scanned.set(rest, reverse, keys);
        }
        if (keys.length === 0) return;
        const deleted = live.length === 0 ? keys.length : keys.indexOf(live[0]!.key);
        if (deleted > 0) image.deletedRuns.remember(gap, reverse, keys[deleted - 1]!, revision);
        rest = behind(range, keys.at(-1)!, reverse);
        if (live.length === 0) continue;
        gap = behind(range, live.at(-1)!.key, reverse);
        yield live;
        const skipped = image.deletedRuns.rest(gap, reverse, revision);
        if (skipped === gap) continue;
        rest = skipped;
        closeCursor();
      }
    } finally {
      closeCursor();
    }
  }

  /** Undefined unless the records of all these keys of the image are in memory. */
  async #pageInMemory(keys: readonly BinaryKey[], { valuesThrough }: ViewRange): Promise<StoredPage | undefined> {
    const { layers, memtables, revision, pacer } = this.#source;
    await pacer.take(keys.length);
    this.#check();
    const live: KeyedRecord[] = [];
    for (const key of keys) {
      // The cache has the newest version, which is the view's if it is not newer than the view.
      let record = layers.cache.get(key, valuesThrough);
      if (typeof record !== 'object' || record.modRevision > revision) {
        const version = memtables.at(key, revision);
        if (version === undefined) return undefined;
        ({ record } = version);
      }
      if (record !== undefined) live.push({ key, record });
    }
    return { keys, live };
  }

  async #pageOnDisk(cursor: RecordCursor, repeated: boolean): Promise<StoredPage> {
    const { layers, memtables, image, revision } = this.#source;
    const page = await this.#read(cursor.next());
    this.#check();
    // A scan must not evict the keys that are in use, so it only fills free room, and only if it is repeated.
    for (const { key, record } of repeated ? page : []) {
      const bytes = key.length + record.value.length;
      if (bytes < largeValueBytes && layers.cache.hasRoom(bytes)) layers.admit(image, key, record);
    }
    return { keys: page.map(({ key }) => key), live: [...memtables.visible(page, revision)] };
  }

  /** Keys are of no use without their records, and in a large store they would only burden the garbage collector. */
  #fitsInCache({ keys, live }: StoredPage): boolean {
    const { layers } = this.#source;
    const bytes = live.reduce((sum, { key, record }) => sum + key.length + record.value.length, 0);
    return layers.cache.hasRoom(bytes) || !keys.some((key) => layers.needsDisk(key));
  }

  /** Ending a view can make its pending reads fail. They then report why the view ended. */
  async #read<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      this.#check();
      throw error;
    }
  }

  #check(): void {
    if (this.#ended !== undefined) throw this.#ended();
  }
}

/**
 * Merges until the page is full. Also stops at the last stored record if more follow, since their keys are unknown.
 *
 * @returns the page, and how many of its records are stored ones
 */
function fillPage(
  stored: readonly KeyedRecord[],
  more: boolean,
  remembered: Iterator<KeyedRecord, void>,
  { reverse, pageBytes }: ViewRange & PageSize,
  pageRecords = Infinity,
): { readonly page: readonly KeyedRecord[]; readonly taken: number } {
  const page: KeyedRecord[] = [];
  let bytes = 0;
  let taken = 0;
  let created = remembered.next().value;
  do {
    let entry = stored[taken];
    if (created !== undefined && created.key === entry?.key) created = remembered.next().value;
    if (created !== undefined && (entry === undefined || created.key < entry.key !== reverse)) {
      entry = created;
      created = remembered.next().value;
    } else if (entry === undefined) break;
    else taken++;
    page.push(entry);
    bytes += pageRecordBytes + entry.key.length + entry.record.value.length;
  } while (bytes < pageBytes && page.length < pageRecords && !(more && taken === stored.length));
  return { page, taken };
}
