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

  /** @throws CoterieError ERR_CORRUPT */
  apply(edit: Uint8Array): void {
    const from = new LevelReader(edit);
    while (!from.done) {
      switch (from.uint()) {
        case tags.logNumber:
          this.logNumber = from.uint();
          break;
        case tags.nextFile:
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
          from.uint();
          this.tables.delete(from.uint());
          break;
        case tags.newFile:
          readNewFile(from, this.tables);
          break;
        default:
          throw corruptLevel('an edit of the MANIFEST cannot be understood');
      }
    }
  }
}

/** Level, number, bytes, smallest and largest key. */
function readNewFile(from: LevelReader, tables: Map<number, LevelTable>): void {
  const level = from.uint();
  const number = from.uint();
  const bytes = from.uint();
  const [smallest, largest] = [recordKey(from), recordKey(from)];
  tables.set(number, { level, bytes, smallest, largest });
}

/** An internal key ends in 8 bytes with the sequence number and the record type. */
function recordKey(from: LevelReader): string {
  const key = from.take(from.uint());
  return Buffer.from(key.buffer, key.byteOffset, Math.max(0, key.length - 8)).toString('latin1');
}
