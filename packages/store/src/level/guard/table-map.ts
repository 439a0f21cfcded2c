import { viewOf } from '@coterie/wal';
import { LevelReader } from '../files/level-numbers.js';
import { unpacked, type Handle } from '../files/level-table.js';

/** An internal key ends in its sequence number and type. */
export const keySuffixBytes = 8;

/** Where the parts of a table's tail are, relative to its start. */
export interface TailLayout {
  /** 0 if the table has no filter. */
  readonly filterBytes: number;
  readonly index: Handle;
}

/**
 * Looks keys up in the verified tail of a table: its filter and its index (LevelDB's doc/table_format.md). It tells
 * which blocks a read depends on, even if damage has misled LevelDB. Keys have one character per stored byte.
 */
export class TableMap {
  /** The number of data blocks. */
  readonly blocks: number;
  /** The memory that it holds. */
  readonly bytes: number;
  readonly #filter: DataView;
  readonly #index: LevelReader;
  readonly #indexView: DataView;

  constructor(
    readonly tail: Buffer,
    { filterBytes, index }: TailLayout,
  ) {
    const entries = unpacked(tail.subarray(index.offset), index.size);
    this.#filter = viewOf(tail.subarray(0, filterBytes));
    this.#index = new LevelReader(entries);
    this.#indexView = viewOf(entries);
    this.blocks = this.#indexView.getUint32(entries.length - 4, true);
    // Early releases compressed their tables.
    this.bytes = tail.length + (entries.buffer === tail.buffer ? 0 : entries.length);
  }

  /** The first block whose keys may reach `key`, or with `beyond` exceed it. At most the last block. */
  blockOf(key: string, beyond = false): number {
    let low = 0;
    let high = this.blocks - 1;
    while (low < high) {
      const middle = (low + high) >>> 1;
      const order = this.#compare(middle, key);
      if (order < 0 || (beyond && order === 0)) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  handleOf(block: number): Handle {
    const keyBytes = this.#seekKey(block);
    this.#index.at += keyBytes;
    return { offset: this.#index.uint(), size: this.#index.uint() };
  }

  /** False only if the table has no version of the key. @param hash its {@link filterHash} */
  mayHave(key: string, hash: number): boolean {
    const filter = this.#filter;
    if (filter.byteLength === 0) return true;
    const slotBytes = 1 << filter.getUint8(filter.byteLength - 1);
    const slot = Math.floor(this.handleOf(this.blockOf(key)).offset / slotBytes);
    const slotAt = filter.getUint32(filter.byteLength - 5, true) + 4 * slot;
    const bitsAt = filter.getUint32(slotAt, true);
    const probesAt = filter.getUint32(slotAt + 4, true) - 1;
    const step = (hash >>> 17) | (hash << 15);
    for (let probes = filter.getUint8(probesAt); probes > 0; probes--, hash = (hash + step) >>> 0) {
      const bit = hash % (8 * (probesAt - bitsAt));
      if ((filter.getUint8(bitsAt + (bit >>> 3)) & (1 << (bit & 7))) === 0) return false;
    }
    return true;
  }

  /** The order of a block's upper bound and `key`. */
  #compare(block: number, key: string): number {
    const length = this.#seekKey(block) - keySuffixBytes;
    const { bytes, at } = this.#index;
    const common = Math.min(length, key.length);
    for (let offset = 0; offset < common; offset++) {
      const difference = bytes[at + offset]! - key.charCodeAt(offset);
      if (difference !== 0) return difference;
    }
    return length - key.length;
  }

  /** An index ends with the offset of each entry, and its keys share no prefixes. @returns the key's length */
  #seekKey(block: number): number {
    const index = this.#index;
    index.at = this.#indexView.getUint32(index.bytes.length - 4 * (this.blocks + 1 - block), true) + 1;
    const keyBytes = index.uint();
    // The length of a handle takes one byte.
    index.at++;
    return keyBytes;
  }
}

/** The hash that LevelDB's Bloom filter takes of a key. It is part of the file format. */
export function filterHash(key: string): number {
  const factor = 0xc6a4a793;
  let hash = 0xbc9f1d34 ^ Math.imul(key.length, factor);
  for (let at = 0; at < key.length; at += 4) {
    const bytes = Math.min(4, key.length - at);
    for (let byte = 0; byte < bytes; byte++) hash = (hash + (key.charCodeAt(at + byte) << (8 * byte))) | 0;
    hash = Math.imul(hash, factor);
    hash ^= hash >>> (bytes === 4 ? 16 : 24);
  }
  return hash >>> 0;
}
