import { TimeSlice } from '@coterie/system';
import type { OrderedEntry, OrderedRange } from '../../ordered/ordered-store.js';
import { hasSingleVersions } from './single-versions.js';
import { LiveTables } from './system-live-tables.js';
import { TableCopies } from './table-copies.js';
import type { Blocks, TableFile } from './table-file.js';
import { filterHash, type TableMap } from './table-map.js';

/** After so many gets have verified blocks of a table, it is read once to find out whether later ones must. */
const doubtfulGetsMax = 32;

/** A scan waits for many turns of a busy event loop, so several overlap. One of the pool's four threads stays free. */
const scansMax = 3;

/** Stored keys are UTF-8. */
const storedBytes = (key: string): string =>
  Buffer.byteLength(key) === key.length ? key : Buffer.from(key).toString('latin1');

/** The stored keys that a page has passed, both included. */
interface Scanned {
  readonly start: string;
  readonly end: string;
  readonly reverse: boolean;
}

/**
 * Does what LevelDB's `verify_checksums` and `paranoid_checks` would, which classic-level does not offer (ADR 0001). A
 * result is used only after the blocks that could have changed it are verified. All methods throw CoterieErrors.
 *
 * Call `tables.follow()` before each read. A table that the MANIFEST did not have then was just written, and is trusted
 * for that read.
 */
export class TableGuard {
  readonly tables: LiveTables;
  readonly #copies: TableCopies;
  readonly #closing = new AbortController();
  readonly #scans = new Set<Promise<void>>();
  /** The pages that have been read, and whose verification has not begun. */
  #pages: { readonly scanned: Scanned[]; readonly verified: Promise<void> } | undefined;

  /** @param copyBytes memory for copies of the tables' filters and indexes */
  constructor(
    directory: string,
    copyBytes: number,
    readonly checkInPlace: () => void,
  ) {
    this.#copies = new TableCopies(copyBytes);
    this.tables = new LiveTables(directory, this.#copies, checkInPlace);
  }

  get memoryBytes(): number {
    return this.#copies.bytes;
  }

  /**
   * A record proves itself by its checksum, so damage can mislead only by hiding a version of the key. Most gets need
   * no disk call: no table has the missing key, or the key that was found has only one version.
   */
  verifyGet(key: string, found: boolean): void {
    const stored = storedBytes(key);
    const having = this.#having(stored, found);
    if (found && having.length === 1) {
      const only = having[0]!;
      if (only.hasSingleVersions) return;
      if (++only.doubtfulGets >= doubtfulGetsMax) this.#scan(only);
    }
    const around = (map: TableMap): Blocks[] => [{ first: map.blockOf(stored), last: map.blockOf(stored, true) }];
    for (const table of having) this.tables.verifySync(table, around);
  }

  async verifyGets(keys: readonly string[], values: readonly unknown[]): Promise<void> {
    const slice = TimeSlice.system();
    for (let at = 0; at < keys.length; at++) {
      if (slice.isOver) await slice.rest();
      this.verifyGet(keys[at]!, values[at] !== undefined);
    }
  }

  /** @param ended whether the page is the last one. Damage can end a scan early, so all of the range counts then */
  verifyPage(range: OrderedRange, page: readonly OrderedEntry[], ended: boolean): Promise<void> {
    const { reverse } = range;
    const edge = ended || page.length === 0 ? undefined : farthestKey(range, page);
    const start = storedBytes(reverse ? (edge ?? range.start) : range.start);
    const end = storedBytes(reverse ? range.end : (edge ?? range.end));
    if (this.#pages === undefined) {
      const scanned: Scanned[] = [];
      this.#pages = { scanned, verified: this.#verifyPages(scanned) };
    }
    this.#pages.scanned.push({ start, end, reverse });
    return this.#pages.verified;
  }

  /** Every page depends on the few tables of the upper levels, so those of one iteration share their checks. */
  async #verifyPages(pages: readonly Scanned[]): Promise<void> {
    const slice = TimeSlice.system();
    await slice.rest();
    this.#pages = undefined;
    await this.tables.verifyRetired();
    const byTable = new Map<TableFile, Scanned[]>();
    for (const page of pages) {
      for (const table of this.tables.runs.scanned(page.start, page.end, page.reverse))
        if (byTable.get(table)?.push(page) === undefined) byTable.set(table, [page]);
    }
    for (const [table, ofTable] of byTable) {
      if (table.copy === undefined) this.tables.read(table, () => this.#copies.offer(table));
      await this.tables.verify(table, (map) => ofTable.map((page) => blocksOf(page, table, map)), slice);
    }
  }

  /** After LevelDB is closed, or has failed to open. Never rejects. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.all(this.#scans);
    await this.tables.close();
  }

  /** The tables that may have a version of the key, according to filters that are known to be intact. */
  #having(key: string, found: boolean): TableFile[] {
    const covering = this.tables.runs.covering(key);
    // The deepest level is the largest, and its filters may not fit in memory. As the only source, it needs none.
    if (found && covering.length === 1) return covering;
    const hash = filterHash(key);
    const having: TableFile[] = [];
    for (const table of covering) {
      const isOnlySource = found && having.length === 0 && table === covering.at(-1);
      const lacks = !isOnlySource && this.tables.read(table, () => !this.#copies.mapOf(table).mayHave(key, hash));
      if (lacks !== true) having.push(table);
    }
    return having;
  }

  #scan(table: TableFile): void {
    if (this.#scans.size === scansMax) return;
    // A table is read only once.
    table.doubtfulGets = -Infinity;
    const scan = hasSingleVersions(table, this.#closing.signal).then((single) => {
      table.hasSingleVersions = single;
      this.#scans.delete(scan);
    });
    this.#scans.add(scan);
  }
}

/** The entry beyond the range may be in the next block. A reverse scan seeks first, so it has one at each end. */
function blocksOf({ start, end, reverse }: Scanned, table: TableFile, map: TableMap): Blocks {
  return {
    first: map.blockOf(start) - (reverse ? 1 : 0),
    last: table.smallest > end ? 0 : map.blockOf(end, true) + 1,
  };
}

/** The last key of an intact page. Damage can put keys out of order. */
function farthestKey({ start, end, reverse }: OrderedRange, page: readonly OrderedEntry[]): string {
  let farthest = reverse ? end : start;
  for (const [key] of page) {
    if (reverse ? key < farthest : key > farthest) farthest = key;
  }
  return farthest;
}
