import type { LevelVersion } from './level-manifest.js';

/**
 * The free space to allow for a compaction, which writes its output before it deletes its input. The largest ones merge
 * the tables of level 0, a write buffer each, with all of level 1.
 */
export const compactionBytes = 128 * 1024 * 1024;

/** A table above this size was written by release 0.2.0. It is far more than one write buffer. */
const oversizedBytes = 48 * 1024 * 1024;

/** The numbers of the oversized tables. A compaction that splits one may rewrite most of the store at once. */
export function oversizedTables({ tables }: LevelVersion): readonly number[] {
  return [...tables].filter(([, { bytes }]) => bytes > oversizedBytes).map(([number]) => number);
}

/** How much LevelDB may write before it frees any space, in a store of so many bytes. */
export function compactionSpace(storedBytes: number, oversized: boolean): number {
  return oversized ? storedBytes : Math.min(storedBytes, compactionBytes);
}

/** {@link compactionSpace} of a closed store. */
export function compactionSpaceOf(version: LevelVersion): number {
  const stored = [...version.tables.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  return compactionSpace(stored, oversizedTables(version).length > 0);
}

/** LevelDB compacts at this many tables in level 0, or bytes in level 1. Each deeper level holds ten times more. */
const compactFromTables = 4;
const compactFromBytes = 10 * 1024 * 1024;

/** Whether LevelDB starts a compaction as soon as it is opened. */
export function compactsOnOpen({ tables }: LevelVersion): boolean {
  // What the log holds becomes a table of level 0 first.
  const levels = [1, 0, 0, 0, 0, 0, 0];
  for (const { level, bytes } of tables.values()) levels[level]! += level === 0 ? 1 : bytes;
  const [first, ...deeper] = levels as [number, ...number[]];
  // The deepest one is never too large.
  return first >= compactFromTables || deeper.slice(0, -1).some((bytes, at) => bytes >= compactFromBytes * 10 ** at);
}
