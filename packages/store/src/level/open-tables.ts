import type { Level } from './classic-page.js';

/** A table of an open LevelDB. */
export interface OpenTable {
  readonly number: number;
  readonly bytes: number;
  /** Its last key, one character per stored byte. LevelDB does not escape backslashes, so this is only a hint. */
  readonly largest: string;
}

/** A line of `Version::DebugString`, which escapes line breaks: ` 17:2048['a' @ 5 : 1 .. 'd\x00' @ 9 : 0]`. */
const tableLine = /^ (\d+):(\d+)\[(?:.* \.\. '(.*)' @ \d+ : \d\]$)?/gm;
// eslint-disable-next-line @typescript-eslint/no-deprecated -- a callback per byte would block for long binary keys
const unescaped = (text: string): string => unescape(text.replaceAll('%', '%25').replaceAll('\\x', '%'));

/** Asks LevelDB instead of reading its MANIFEST, which grows for as long as the store is open. */
export function openTables(level: Level): OpenTable[] {
  return Array.from(level.getProperty('leveldb.sstables').matchAll(tableLine), ([, number, bytes, largest = '']) => ({
    number: Number(number),
    bytes: Number(bytes),
    largest: unescaped(largest),
  }));
}
