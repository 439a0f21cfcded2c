import type { TableFile } from './table-file.js';
import type { TableMap } from './table-map.js';

/** The objects around a copy, roughly. */
const overheadBytes = 1024;
/** A tail is about 1.5 % of its table, and more if the records are small. */
const tailShareMax = 0.1;

/**
 * Keeps the tails of as many tables in memory as fit, so that most gets need no disk call.
 *
 * Every get consults each level, so a table of a small level is needed most often, and displaces those of deeper
 * levels. Tables of one level do not displace each other: in a large store, each miss would allocate a copy.
 */
export class TableCopies {
  bytes = 0;
  readonly #bytesMax: number;
  /** By the level that each table had when it was copied. */
  readonly #levels: Set<TableFile>[] = [];

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
  }

  /** The result is valid until the next read of a table. */
  mapOf(table: TableFile): TableMap {
    if (table.copy !== undefined) return table.copy;
    const map = table.readMap();
    if (!this.#makeSpace(map.bytes + overheadBytes, table.level)) return map;
    table.copy = table.copyOf(map);
    this.bytes += table.copy.bytes + overheadBytes;
    (this.#levels[table.level] ??= new Set()).add(table);
    return table.copy;
  }

  /** Makes a copy only while memory is plentiful, so that scans neither displace those of gets nor read in vain. */
  offer(table: TableFile): void {
    if (this.bytes + table.bytes * tailShareMax <= this.#bytesMax) this.mapOf(table);
  }

  drop(table: TableFile): void {
    if (table.copy === undefined) return;
    this.bytes -= table.copy.bytes + overheadBytes;
    table.copy = undefined;
    this.#levels.forEach((tables) => tables.delete(table));
  }

  #makeSpace(bytes: number, level: number): boolean {
    const fits = (): boolean => this.bytes + bytes <= this.#bytesMax;
    for (let deeper = this.#levels.length - 1; deeper > level && !fits(); deeper--) {
      for (const table of this.#levels[deeper] ?? []) {
        this.drop(table);
        if (fits()) break;
      }
    }
    return fits();
  }
}
