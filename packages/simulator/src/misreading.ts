import type { DataDirPorts } from '@coterie/mvcc/parts';
import { through } from './through.js';

type Files = DataDirPorts['files'];

/** A bit that is flipped in one read, or in all of this process's reads of that position. */
export interface Misread {
  readonly bit: number;
  readonly lasts: boolean;
}

/**
 * Wraps the files of the log's thread, which reads only entries that were evicted from memory.
 *
 * @param misread called with the number of bits of each read
 */
export function misreading(files: Files, misread: (bits: number) => Misread | undefined): Files {
  const paths = new Map<ReturnType<Files['open']>, string>();
  /** At most one permanently flipped bit per file. */
  const badBits = new Map<string, number>();
  return through(files, {
    open: (path, mode) => {
      const file = files.open(path, mode);
      paths.set(file, path);
      return file;
    },
    read: (file, into, position) => {
      const count = files.read(file, into, position);
      const path = paths.get(file)!;
      const found = count === 0 || badBits.has(path) ? undefined : misread(8 * count);
      if (found?.lasts === true) badBits.set(path, 8 * position + found.bit);
      const bit = found?.bit ?? (badBits.get(path) ?? -1) - 8 * position;
      if (bit >= 0 && bit < 8 * count) into[bit >> 3]! ^= 1 << (bit & 7);
      return count;
    },
  });
}
