import { isDeepStrictEqual } from 'node:util';
import { corruptLevel, LevelReader } from './level-numbers.js';

/** The files that are live after all edits of a MANIFEST. */
export interface LevelVersion {
  /** Logs from this number on hold what no table has. */
  readonly logNumber: number;
  readonly tables: ReadonlyMap<number, LevelTable>;
}

export interface LevelTable {
  readonly level: number;
  readonly bytes: number;
  /** Its key range, without LevelDB's internal key suffix. */
  readonly smallest: string;
  readonly largest: string;
}

/** Tags of LevelDB's db/version_edit.cc. */
const tags = {
  comparator: 1,
  logNumber: 2,
  nextFile: 3,
  lastSequence: 4,
  compactPointer: 5,
  deletedFile: 6,
  newFile: 7,
  previousLog: 9,
} as const;

/** Follows the edits of a MANIFEST. Its memory depends only on the live tables. */
export class LevelManifest implements LevelVersion {
  logNumber = 0;
  readonly tables = new Map<number, LevelTable>();
  /** The live tables that a compaction has written since the opening that created this MANIFEST. */
  readonly merged = new Set<number>();
  /**
   * The offset of an edit that repeats the flush before it. If LevelDB finds no descriptor to sync an edit during a
   * compaction, it flushes again although the edit is written. Opening then aborts the process, because two tables of
   * a level overlap. LevelDB accepts no write and deletes no file after the failure, so the MANIFEST can end here.
   */
  repeatedAt: number | undefined;
  /** The number that the next opening gives its MANIFEST. */
  nextFile = 0;
  /**
   * Whether a log was flushed since the opening that created this MANIFEST. The sequence number would not prove a
   * write, because a failed one also advances it.
   */
  hasWrites = false;
  #firstLog: number | undefined;
  /** The table that was deleted last, and the offset of that edit. */
  #deleted: { readonly number: number; readonly at: number; readonly wasMerged: boolean } | undefined;
  #added: { readonly number: number; readonly at: number } | undefined;

  /** @param name its file */
  constructor(readonly name = '') {}

  /** @throws CoterieError ERR_CORRUPT */
  apply(edit: Uint8Array, at = 0): void {
    const from = new LevelReader(edit);
    let { nextFile } = this;
    while (!from.done && this.repeatedAt === undefined) {
      switch (from.uint()) {
        case tags.logNumber:
          this.#useLog(from.uint());
          break;
        case tags.nextFile:
          nextFile = from.uint();
          break;
        case tags.lastSequence:
        case tags.previousLog:
          from.uint();
          break;
        case tags.comparator:
          from.take(from.uint());
          break;
        case tags.compactPointer:
          from.uint();
          from.take(from.uint());
          break;
        case tags.deletedFile:
          this.#delete(from, at);
          break;
        case tags.newFile:
          this.#add(from, at);
          break;
        default:
          throw corruptLevel('an edit of the MANIFEST cannot be understood');
      }
    }
    if (this.repeatedAt === undefined) this.nextFile = nextFile;
  }

  #useLog(number: number): void {
    this.logNumber = number;
    this.#firstLog ??= number;
    this.hasWrites = number !== this.#firstLog;
  }

  /** Level and number. */
  #delete(from: LevelReader, at: number): void {
    from.uint();
    const number = from.uint();
    this.tables.delete(number);
    this.#deleted = { number, at, wasMerged: this.merged.delete(number) };
  }

  /** Level, number, bytes, smallest and largest key. */
  #add(from: LevelReader, at: number): void {
    const [level, number] = [from.uint(), from.uint()];
    const table = { level, bytes: from.uint(), smallest: recordKey(from), largest: recordKey(from) };
    const previous = this.#added?.at === at ? undefined : this.tables.get(this.#added?.number ?? -1);
    // A flush deletes no table, unlike a compaction.
    const deleted = this.#deleted?.at === at ? this.#deleted : undefined;
    if (level > 0 && deleted === undefined && isDeepStrictEqual(table, previous)) this.repeatedAt = at;
    else this.tables.set(number, table);
    // A table that only moves to the next level is deleted and added under its number.
    if (deleted !== undefined && (deleted.number !== number || deleted.wasMerged)) this.merged.add(number);
    this.#added = { number, at };
  }
}

/** An internal key ends in 8 bytes with the sequence number and the record type. */
function recordKey(from: LevelReader): string {
  const key = from.take(from.uint());
  return Buffer.from(key.buffer, key.byteOffset, Math.max(0, key.length - 8)).toString('latin1');
}
