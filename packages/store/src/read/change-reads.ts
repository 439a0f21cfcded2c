import type { IndexSources } from '../history/change-indexes.js';
import type { RecentChanges } from '../memory/recent-changes.js';
import { compactedError } from '../store-errors.js';
import type { RevisionEvents } from '../types.js';

/** Receives changes, and the revision to continue from. */
export type ChangesRead = (error: Error | undefined, changes: readonly RevisionEvents[], next: number) => void;

/** Where changes are read from. `compactRevision` may grow during a read. */
export interface ChangeSources extends IndexSources {
  readonly recent: RecentChanges;
}

/**
 * Reads the changes of consecutive revisions: recent ones synchronously from memory, older ones from the history files.
 * Reports ERR_COMPACTED, ERR_CORRUPT or ERR_STORAGE.
 */
export function readChanges(sources: ChangeSources, from: number, maxBytes: number, done: ChangesRead): void {
  if (from < sources.compactRevision) {
    done(compactedError(from, sources.compactRevision), [], from);
  } else if (from >= sources.recent.firstRevision) {
    done(...fromMemory(sources, from, maxBytes));
  } else {
    fromFiles(sources, from, maxBytes).then(
      (result) => done(...result),
      (error: unknown) => done(error as Error, [], from),
    );
  }
}

function fromMemory({ recent, fail }: ChangeSources, from: number, maxBytes: number): Parameters<ChangesRead> {
  try {
    return found(recent.take(from, maxBytes), from);
  } catch (error) {
    // The frames were corrupted in memory.
    fail(error as Error);
    return [error as Error, [], from];
  }
}

async function fromFiles(sources: ChangeSources, from: number, maxBytes: number): Promise<Parameters<ChangesRead>> {
  for (;;) {
    const { firstRevision } = sources.recent;
    const changes = await sources.history.read(from, maxBytes);
    // A compaction may have removed the files during the read.
    if (from < sources.compactRevision) throw compactedError(from, sources.compactRevision);
    if (changes.length > 0) return found(changes, from);
    // No file has a revision from `from` on, so memory had the next one, unless a checkpoint has trimmed it since.
    if (sources.recent.firstRevision !== firstRevision) continue;
    // Skips revisions without changes, such as a new store's first. A watch that starts there would never advance.
    const result = fromMemory(sources, firstRevision, maxBytes);
    if (result[0] !== undefined) throw result[0];
    return result;
  }
}

function found(changes: readonly RevisionEvents[], from: number): Parameters<ChangesRead> {
  const last = changes.at(-1);
  return [undefined, changes, last === undefined ? from : last.revision + 1];
}
