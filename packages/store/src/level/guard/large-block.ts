import { crc32 } from 'node:zlib';
import { corruptLevel } from '../files/level-numbers.js';
import { blockEntries, trailerBytes, type Handle } from '../files/level-table.js';

/** A smaller value costs little more to verify than to skip. */
export const largeValueBytesMin = 32 * 1024;

/** The type in the trailer of a block that is not compressed. */
const uncompressed = 0;

/**
 * A verified block that ends in a large value. A range that only passes by depends on its keys, and the value proves
 * itself by its record's checksum. So later reads verify only the bytes around that value.
 */
export interface LargeBlock {
  /** Offsets in the table. */
  readonly start: number;
  readonly valueStart: number;
  readonly valueEnd: number;
  readonly end: number;
  readonly checksum: number;
}

/** @param stored the verified block and its trailer. @returns undefined if it has no large value */
export function largeBlockOf(stored: Uint8Array, { offset, size }: Handle): LargeBlock | undefined {
  if (stored[size] !== uncompressed) return undefined;
  // LevelDB ends a block with the entry that has filled it.
  const entries = blockEntries(stored, size);
  let valueAt = 0;
  while (!entries.done) {
    entries.uint();
    const [keyBytes, valueBytes] = [entries.uint(), entries.uint()];
    valueAt = entries.at + keyBytes;
    entries.at = valueAt + valueBytes;
  }
  if (entries.at - valueAt < largeValueBytesMin) return undefined;
  const end = size + trailerBytes;
  const checksum = crc32(stored.subarray(entries.at, end), crc32(stored.subarray(0, valueAt)));
  return { start: offset, valueStart: offset + valueAt, valueEnd: offset + entries.at, end: offset + end, checksum };
}

/** @param read its result may be overwritten by its next call. @throws CoterieError ERR_CORRUPT */
export function checkLargeBlock(block: LargeBlock, read: (from: number, to: number) => Uint8Array): void {
  const ofHead = crc32(read(block.start, block.valueStart));
  if (crc32(read(block.valueEnd, block.end), ofHead) !== block.checksum)
    throw corruptLevel(`the block at byte ${block.start} has changed`);
}
