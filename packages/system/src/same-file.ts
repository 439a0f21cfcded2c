import fs from 'node:fs';
import path from 'node:path';

/** Returns a check of whether the path still leads to today's file. Only a definite answer counts against it. */
export function sameFile(file: string): () => boolean {
  const stat = (): fs.BigIntStats | 'missing' | 'unknown' => {
    try {
      return fs.statSync(file, { bigint: true, throwIfNoEntry: false }) ?? 'missing';
    } catch {
      return 'unknown';
    }
  };
  const first = stat();
  return () => {
    const now = stat();
    if (now === 'missing' || now === 'unknown' || first === 'unknown') return now !== 'missing';
    // Some network and container mounts renumber a file. A new file also has a new change time.
    return first !== 'missing' && (now.ino === first.ino || now.ctimeNs === first.ctimeNs);
  };
}

/** {@link sameFile} for a data directory's lock. Its holder keeps it open, so no new file gets its inode. */
export const sameLock = (dataDir: string): (() => boolean) => sameFile(path.join(dataDir, 'lock', 'LOCK'));
