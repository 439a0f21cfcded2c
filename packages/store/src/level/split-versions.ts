import type { Level } from './classic-page.js';
import { levelVersion } from './files/check-level-files.js';
import type { LevelVersion } from './files/level-manifest.js';

/** A key whose newer version is in one table, and whose older version is in the next table of that level. */
interface SplitKey {
  readonly key: string;
  readonly tables: readonly number[];
}

/** Finds the keys that end one table and begin another of the same level. */
export function splitKeys({ tables }: LevelVersion): readonly SplitKey[] {
  const endingIn = new Map<string, number[]>();
  // Tables of level 0 are read from the newest to the oldest, whatever they hold.
  const sorted = [...tables].filter(([, { level }]) => level > 0);
  for (const [number, { level, largest }] of sorted) {
    const end = `${level} ${largest}`;
    const others = endingIn.get(end);
    if (others === undefined) endingIn.set(end, [number]);
    else others.push(number);
  }
  return sorted.flatMap(([number, { level, smallest }]) => {
    const others = (endingIn.get(`${level} ${smallest}`) ?? []).filter((other) => other !== number);
    return others.length === 0 ? [] : [{ key: smallest, tables: [...others, number] }];
  });
}

/**
 * Writes the newest version of each split key again.
 *
 * LevelDB may move the table with the newer version down a level alone, and reads would then find the older one
 * (google/leveldb #320). A new write stays in front of both. Call this right after opening. LevelDB may move tables at
 * any time, so a value is used only if its tables are still at their levels after the read.
 */
export async function repairSplitKeys(level: Level, directory: string, version: LevelVersion): Promise<void> {
  const split = splitKeys(version);
  if (split.length === 0) return;
  const encoding = { keyEncoding: 'buffer' } as const;
  const read = split.map(({ key, tables }) => {
    const bytes = Buffer.from(key, 'latin1') as unknown as string;
    return { key: bytes, tables, value: level.getSync(bytes, encoding) };
  });
  const now = await levelVersion(directory);
  const stands = (number: number): boolean => now?.tables.get(number)?.level === version.tables.get(number)?.level;
  const operations = read
    .filter(({ tables }) => tables.every(stands))
    .map(({ key, value }) =>
      value === undefined ? ({ type: 'del', key } as const) : ({ type: 'put', key, value } as const),
    );
  await level.batch(operations, { ...encoding, sync: true });
}
