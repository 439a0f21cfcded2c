import { closeSync, linkSync, openSync, readSync, unlinkSync } from 'node:fs';
import { crc32 } from 'node:zlib';
import { systemErrorCode } from '@coterie/wal';
import type { LevelTable } from '../files/level-manifest.js';
import { corruptLevel, LevelReader } from '../files/level-numbers.js';
import {
  checkBlock,
  footerBytes,
  nextHandle,
  readFooter,
  trailerBytes,
  unpacked,
  type Handle,
} from '../files/level-table.js';
import { checkLargeBlock, largeBlockOf, largeValueBytesMin, type LargeBlock } from './large-block.js';
import { TableMap, type TailLayout } from './table-map.js';

/** About a millisecond of checksums. */
const pieceBytes = 1024 * 1024;
/** A metaindex without an entry has only an offset and a count. */
const emptyMetaindexBytes = 8;

/** A buffer for all stores of a thread, whose content lasts until its next use. */
class Scratch {
  #buffer = Buffer.alloc(0);

  read(file: number, from: number, to: number): Buffer {
    const bytes = to - from;
    if (from < 0 || bytes < 0) throw corruptLevel('a part lies outside the file');
    const into = bytes <= this.#buffer.length ? this.#buffer : Buffer.allocUnsafeSlow(bytes + (bytes >>> 2));
    if (into.length <= 2 * pieceBytes) this.#buffer = into;
    for (let got = 0; got < bytes;) {
      const more = readSync(file, into, got, bytes - got, from + got);
      if (more === 0) throw corruptLevel('it is cut off');
      got += more;
    }
    return into.subarray(0, bytes);
  }
}

const tails = new Scratch();
const pieces = new Scratch();

/** The number of the table that a file pins, if it is a pin. */
export function pinnedNumber(name: string): number | undefined {
  const digits = /^pinned-(\d+)$/.exec(name)?.[1];
  return digits === undefined ? undefined : Number(digits);
}

/**
 * One table of LevelDB, and its pin: a hard link that keeps it readable after LevelDB has deleted it.
 *
 * Reads are synchronous, because LevelDB has just brought the same pages into the page cache. They throw ERR_CORRUPT
 * or a system error. The file is open only during a call, so that a store needs no descriptor per table.
 */
export class TableFile implements LevelTable {
  level: number;
  readonly bytes: number;
  readonly smallest: string;
  readonly largest: string;
  readonly path: string;
  readonly pinPath: string;
  /** A copy of the tail, while `TableCopies` has memory for it. */
  copy: TableMap | undefined;
  /** Whether it is known to have only one version of each key. */
  hasSingleVersions = false;
  /** How many gets have verified a block of it because that is not known. */
  doubtfulGets = 0;
  /** By offset. */
  #largeBlocks: Map<number, LargeBlock> | undefined;
  /** Set once the tail is verified. Node's CRC-32 then recognizes it several times faster than our CRC-32C. */
  #tail: (TailLayout & { readonly at: number; readonly checksum: number }) | undefined;

  constructor(
    directory: string,
    readonly number: number,
    table: LevelTable,
  ) {
    this.level = table.level;
    this.bytes = table.bytes;
    this.smallest = table.smallest;
    this.largest = table.largest;
    this.path = `${directory}/${String(number).padStart(6, '0')}.ldb`;
    this.pinPath = `${directory}/pinned-${number}`;
  }

  pin(): void {
    try {
      linkSync(this.path, this.pinPath);
    } catch {
      // Without hard links, as on exFAT, the table is verified only for as long as LevelDB keeps it.
    }
  }

  /** @returns false if the pin remains. Windows refuses to remove any name of a file that LevelDB has open. */
  unpin(): boolean {
    try {
      unlinkSync(this.pinPath);
      return true;
    } catch (error) {
      return systemErrorCode(error) === 'ENOENT';
    }
  }

  /** Verifies the tail as the file has it now. Unless the result is the copy, it is valid until the next read. */
  readMap(): TableMap {
    return this.#withFile((file) => this.#readMap(file, true));
  }

  /** A map that stays valid. */
  copyOf({ tail }: TableMap): TableMap {
    const own = Buffer.allocUnsafeSlow(tail.length);
    own.set(tail);
    return new TableMap(own, this.#tail!);
  }

  /**
   * Verifies the tail, and about a megabyte of the blocks that `choose` names.
   *
   * @param usesFilter false for a scan, which depends only on the index
   * @returns the blocks that are left
   */
  verify(choose: (map: TableMap) => readonly Blocks[], usesFilter: boolean): Blocks[] {
    return this.#withFile((file) => {
      const map = this.#readMap(file, usesFilter);
      const left = disjoint(choose(map), map.blocks);
      for (let bytes = 0; left.length > 0 && bytes < pieceBytes;) {
        const { first, last } = left.pop()!;
        const verified = this.#verifyPiece(file, map, first, last);
        bytes += verified.bytes;
        if (verified.next <= last) left.push({ first: verified.next, last });
      }
      return left;
    });
  }

  #verifyPiece(file: number, map: TableMap, first: number, last: number): { next: number; bytes: number } {
    const from = map.handleOf(first).offset;
    const handles = [];
    let next = first;
    let end = from;
    let largeBytes = 0;
    while (next <= last && end - from < pieceBytes) {
      const handle = map.handleOf(next++);
      const large = this.#largeBlocks?.get(handle.offset);
      if (large !== undefined) {
        checkLargeBlock(large, (start, to) => pieces.read(file, start, to));
        largeBytes = largeValueBytesMin;
        break;
      }
      handles.push(handle);
      end = handle.offset + handle.size + trailerBytes;
    }
    const piece = pieces.read(file, from, end);
    for (const handle of handles) this.#checkBlock(piece, handle, from);
    return { next, bytes: piece.length + largeBytes };
  }

  #checkBlock(piece: Buffer, handle: Handle, from: number): void {
    checkBlock(piece, handle, from);
    if (handle.size < largeValueBytesMin) return;
    const large = largeBlockOf(piece.subarray(handle.offset - from), handle);
    if (large !== undefined) (this.#largeBlocks ??= new Map()).set(handle.offset, large);
  }

  #readMap(file: number, usesFilter: boolean): TableMap {
    const layout = (this.#tail ??= this.#verifyTail(file));
    const { copy } = this;
    const skipped = copy === undefined || usesFilter ? 0 : layout.index.offset;
    const tail = tails.read(file, layout.at + skipped, this.bytes);
    const same = copy === undefined ? crc32(tail) === layout.checksum : tail.equals(copy.tail.subarray(skipped));
    if (!same) throw corruptLevel('its index or filter has changed');
    return copy ?? new TableMap(tail, layout);
  }

  #verifyTail(file: number): TailLayout & { readonly at: number; readonly checksum: number } {
    const footerAt = this.bytes - footerBytes;
    const { metaindex, index } = readFooter(tails.read(file, footerAt, this.bytes));
    const adjoin = metaindex.offset + metaindex.size + trailerBytes === index.offset;
    if (!adjoin || index.offset + index.size + trailerBytes !== footerAt) throw corruptLevel('its footer is damaged');
    const meta = tails.read(file, metaindex.offset, index.offset);
    checkBlock(meta, metaindex, metaindex.offset);
    const hasFilter = metaindex.size > emptyMetaindexBytes;
    const filter = hasFilter ? nextHandle(new LevelReader(unpacked(meta, metaindex.size))) : undefined;
    const at = (filter ?? metaindex).offset;
    const tail = tails.read(file, at, this.bytes);
    checkBlock(tail, index, at);
    if (filter !== undefined) checkBlock(tail, filter, at);
    const filterBytes = filter?.size ?? 0;
    return { at, checksum: crc32(tail), filterBytes, index: { offset: index.offset - at, size: index.size } };
  }

  #withFile<T>(use: (file: number) => T): T {
    const file = this.#open();
    try {
      return use(file);
    } finally {
      closeSync(file);
    }
  }

  #open(): number {
    try {
      return openSync(this.path, 'r');
    } catch (error) {
      // On Windows, a name that is being deleted gives EPERM.
      if (systemErrorCode(error) !== 'ENOENT' && systemErrorCode(error) !== 'EPERM') throw error;
      return openSync(this.pinPath, 'r');
    }
  }
}

/** Data blocks by their position in a table, both included. Either may lie beyond its ends. */
export interface Blocks {
  readonly first: number;
  readonly last: number;
}

/** Names each existing block once, the lowest ones last. */
function disjoint(chosen: readonly Blocks[], count: number): Blocks[] {
  const merged: Blocks[] = [];
  let unnamed = 0;
  for (const blocks of chosen.toSorted((a, b) => a.first - b.first)) {
    const first = Math.max(unnamed, blocks.first);
    const last = Math.min(blocks.last, count - 1);
    if (first > last) continue;
    merged.push({ first, last });
    unnamed = last + 1;
  }
  return merged.reverse();
}
