import type { LevelTable } from '../files/level-manifest.js';

/** Finds tables by key. A run is a sorted list of tables that do not overlap, which LevelDB reads with one iterator. */
export class TableRuns<Table extends LevelTable> {
  readonly #runs: Table[][];

  /** @param retired tables that a compaction has consumed, which may overlap any other */
  constructor(live: Iterable<Table>, retired: Iterable<Table>) {
    const levels: Table[][] = [[]];
    for (const table of live) (levels[table.level] ??= []).push(table);
    const alone = [...retired, ...levels[0]!].map((table) => [table]);
    // Levels without tables are holes, which `filter` skips.
    const deeper = levels.filter((_, level) => level > 0);
    this.#runs = [...alone, ...deeper.map((run) => run.sort(byKeys))];
  }

  /** The tables whose range includes a key. The deepest level comes last. */
  covering(key: string): Table[] {
    const found: Table[] = [];
    for (const run of this.#runs) {
      for (let at = firstReaching(run, key); at < run.length && run[at]!.smallest <= key; at++) found.push(run[at]!);
    }
    return found;
  }

  /**
   * The tables that a scan from `start` through `end` reads. In each run it reads one entry beyond the range, which may
   * be in the next table. If damage moves the key of a delete from there into the range, it hides a live key.
   */
  scanned(start: string, end: string, reverse: boolean): Table[] {
    return this.#runs.flatMap((run) => {
      const first = firstReaching(run, start);
      const last = firstReaching(run, `${end}\0`);
      const looksBack = reverse && first > 0 && (first === run.length || run[first]!.smallest >= start);
      return run.slice(looksBack ? first - 1 : first, last + 1);
    });
  }
}

function byKeys(a: LevelTable, b: LevelTable): number {
  if (a.smallest !== b.smallest) return a.smallest < b.smallest ? -1 : 1;
  // Early releases could split the versions of a key between two tables.
  return a.largest < b.largest ? -1 : 1;
}

function firstReaching(run: readonly LevelTable[], key: string): number {
  let low = 0;
  let high = run.length;
  while (low < high) {
    const middle = (low + high) >>> 1;
    if (run[middle]!.largest < key) low = middle + 1;
    else high = middle;
  }
  return low;
}
