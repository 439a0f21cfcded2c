import { readFileSync } from 'node:fs';
import { join } from 'node:path';
import { LevelLogReader } from '../src/level/files/level-log.js';
import { LevelManifest } from '../src/level/files/level-manifest.js';
import { splitKeys } from '../src/level/split-versions.js';

/**
 * Reads every edit of a LevelDB's MANIFEST since it was last opened. Versions of a key are parted between the outputs
 * of one compaction, which one edit adds, so this also finds those that a later compaction has merged.
 *
 * @returns the keys that were ever parted, and the number of compactions with more than one output table
 */
export function everSplit(directory: string): { readonly keys: readonly string[]; readonly compactions: number } {
  const keys: string[] = [];
  let compactions = 0;
  const reader = new LevelLogReader((edit) => {
    const added = new LevelManifest();
    added.apply(edit);
    if (added.tables.size > 1) compactions++;
    keys.push(...splitKeys(added).map(({ key }) => key));
  });
  reader.read(readFileSync(join(directory, readFileSync(join(directory, 'CURRENT'), 'latin1').trim())));
  reader.finish();
  return { keys, compactions };
}
