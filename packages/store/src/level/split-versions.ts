import type { Level } from './classic-page.js';
import { levelVersion } from './files/check-level-files.js';
import type { LevelVersion } from './files/level-manifest.js';

/** Of which one table has the newer version and the next one of its level an older. */
interface SplitKey {
  readonly key: string;
  readonly tables: readonly number[];
}

/** A record that LevelDB keeps two versions of ends one table and begins the next. */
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
 * Writes the newest version of parted records once more.
 *
 * LevelDB may move the table with the newer version to the next level alone, and a read would find the older one first
 * (google/leveldb #320). One that is written now stays in front of both. Right after LevelDB was opened: it may move
 * tables at any time, and what was read counts only where they stand as they stood.
 */
export async function repairSplitKeys(level: Level, directory: string, version: LevelVersion): Promise<void> {
  const parted = splitKeys(version);
  if (parted.length === 0) return;
  const encoding = { keyEncoding: 'buffer' } as const;
  const read = parted.map(({ key, tables }) => {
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
