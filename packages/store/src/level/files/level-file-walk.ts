import { readError } from '@coterie/wal';
import type { FileStep, FileWalk } from '../../ordered/ordered-store.js';
import { newestFirst, type NumberedTable } from './check-level-files.js';
import { TableCheck, type LiveTable } from './table-check.js';

/**
 * A {@link FileWalk} over the tables of an open LevelDB.
 *
 * LevelDB maps tables into memory, where an unreadable sector kills the process (SIGBUS). Here it is an error. The walk
 * also verifies the block checksums, which LevelDB ignores.
 */
export class LevelFileWalk implements FileWalk {
  readonly #directory: string;
  readonly #list: () => Promise<readonly NumberedTable[]>;
  #tables: LiveTable[] | undefined;
  #check: TableCheck | undefined;
  #checkedBytes = 0;

  constructor(directory: string, list: () => Promise<readonly NumberedTable[]>) {
    this.#list = list;
    this.#directory = directory;
  }

  async next(): Promise<FileStep> {
    try {
      // Tables created after this point are new, and are left to the next walk.
      this.#tables ??= newestFirst(await this.#list());
      const bytes = this.#tables.length === 0 ? 0 : await this.#nextPiece(this.#tables);
      return { bytes, left: this.#tables.reduce((sum, table) => sum + table.bytes, 0) - this.#checkedBytes };
    } catch (error) {
      throw readError('a file of the store cannot be read', error);
    }
  }

  async #nextPiece(tables: LiveTable[]): Promise<number> {
    const table = tables[0]!;
    this.#check ??= new TableCheck(`${this.#directory}/${table.digits}.ldb`, table);
    const before = this.#checkedBytes;
    const checked = await this.#check.next();
    this.#checkedBytes = checked ?? 0;
    if (checked !== undefined && checked < table.bytes) return checked - before;
    tables.shift();
    this.#check = undefined;
    this.#checkedBytes = 0;
    // A deleted table was compacted into another one.
    return checked === undefined ? 0 : checked - before;
  }
}
