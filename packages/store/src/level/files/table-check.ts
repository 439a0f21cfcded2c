import { open, type FileHandle } from 'node:fs/promises';
import { setImmediate } from '@coterie/system';
import { crc32c, systemErrorCode } from '@coterie/wal';
import { unmasked } from './level-log.js';
import { corruptLevel, type LevelReader } from './level-numbers.js';
import {
  blockEntries,
  checkBlock,
  footerBytes,
  nextBlock,
  readFooter,
  trailerBytes,
  type Handle,
  type TableIndex,
} from './level-table.js';

/** About a millisecond of checksums. */
const pieceBytes = 1024 * 1024;

/** A table that the MANIFEST names. */
export interface LiveTable {
  readonly digits: string;
  readonly bytes: number;
}

/**
 * Verifies every byte of a LevelDB table (its doc/table_format.md), one piece at a time. The blocks must cover the file
 * up to the footer, and each must match its checksum.
 *
 * LevelDB verifies checksums only on request, and classic-level has no option for that. A flipped bit in a key, an
 * index or a filter would hide a record, or expose an older one that passes its own checksum.
 */
export class TableCheck {
  readonly #path: string;
  readonly #table: LiveTable;
  readonly #visit: ((entries: LevelReader) => void) | undefined;
  #index: TableIndex | undefined;
  /** The offset up to which the table is verified. */
  #at = 0;
  #buffer = new Uint8Array(0);

  /** @param visit gets the entries of each data block, once it is verified */
  constructor(path: string, table: LiveTable, visit?: (entries: LevelReader) => void) {
    this.#visit = visit;
    this.#path = path;
    this.#table = table;
  }

  /**
   * The file is open only during the call, so that a table that LevelDB deletes frees its disk space.
   *
   * @returns the bytes verified so far; undefined if the table was deleted
   * @throws CoterieError ERR_CORRUPT; a system error if it cannot be read
   */
  async next(): Promise<number | undefined> {
    let file: FileHandle;
    try {
      file = await open(this.#path, 'r');
    } catch (error) {
      if (systemErrorCode(error) === 'ENOENT') return undefined;
      throw error;
    }
    try {
      this.#index ??= await this.#readIndex(file);
      if (await this.#checkPiece(file, this.#index)) return this.#at;
    } catch (error) {
      if (systemErrorCode(error) !== undefined) throw error;
      throw corruptLevel(`table ${this.#table.digits}: ${(error as Error).message}`);
    } finally {
      await file.close();
    }
    return this.#table.bytes;
  }

  async #readIndex(file: FileHandle): Promise<TableIndex> {
    const { bytes } = this.#table;
    if (bytes < footerBytes) throw corruptLevel('it is too short');
    const { metaindex, index } = readFooter(await this.#read(file, bytes - footerBytes, footerBytes));
    const end = index.offset + index.size + trailerBytes;
    if (end !== bytes - footerBytes) throw corruptLevel(`its index ends at byte ${end} of ${bytes - footerBytes}`);
    const stored = new Uint8Array(await this.#read(file, index.offset, end - index.offset));
    await checkInSlices(stored, index);
    return { entries: blockEntries(stored, index.size), metaindex, index };
  }

  /** @returns whether more pieces follow */
  async #checkPiece(file: FileHandle, index: TableIndex): Promise<boolean> {
    const from = this.#at;
    const before = index.entries.at;
    const blocks: Handle[] = [];
    let dataBlocks = 0;
    let end = from;
    while (end < index.index.offset && end - from < pieceBytes) {
      if (!index.entries.done) dataBlocks++;
      const block = nextBlock(end, index);
      if (block.offset !== end) throw corruptLevel(`a block is missing at byte ${end}`);
      end += block.size + trailerBytes;
      if (end > index.index.offset) throw corruptLevel(`a block at byte ${block.offset} is cut off`);
      blocks.push(block);
    }
    let piece: Uint8Array;
    try {
      piece = await this.#read(file, from, end - from);
    } catch (error) {
      // A retry reads the same piece.
      index.entries.at = before;
      throw error;
    }
    for (const block of blocks) checkBlock(piece, block, from);
    for (const { offset, size } of blocks.slice(0, dataBlocks))
      this.#visit?.(blockEntries(piece.subarray(offset - from), size));
    this.#at = end;
    return end < index.index.offset;
  }

  async #read(file: FileHandle, at: number, bytes: number): Promise<Uint8Array> {
    if (this.#buffer.length < bytes) this.#buffer = new Uint8Array(bytes);
    const got = await readFully(file, this.#buffer.subarray(0, bytes), at);
    if (got < bytes) throw corruptLevel(`it ends at byte ${at + got} of ${this.#table.bytes}`);
    return this.#buffer.subarray(0, bytes);
  }
}

/** Fills `into`, from `at` or else from the file's position. @returns the bytes read, fewer only at the file's end */
export async function readFully(file: FileHandle, into: Uint8Array, at?: number): Promise<number> {
  let got = 0;
  for (let more = -1; more !== 0 && got < into.length; got += more) {
    ({ bytesRead: more } = await file.read(into, got, into.length - got, at === undefined ? null : at + got));
  }
  return got;
}

/** The index of a large table has some MB. */
async function checkInSlices(stored: Uint8Array, { offset, size }: Handle): Promise<void> {
  let sum = 0;
  for (let at = 0; at <= size; at += pieceBytes) {
    sum = crc32c(stored, sum, at, Math.min(size + 1, at + pieceBytes));
    await new Promise((resolve) => setImmediate(resolve));
  }
  const expected = new DataView(stored.buffer, stored.byteOffset + size + 1, 4).getUint32(0, true);
  if (unmasked(expected) !== sum) throw corruptLevel(`the checksum of the block at byte ${offset} does not match`);
}
