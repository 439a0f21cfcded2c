import { CoterieError } from '@coterie/errors';
import type { History } from '../history/history.js';
import type { RecentChanges } from '../memory/recent-changes.js';
import type { RevisionEvents } from '../types.js';

/** Changes, and the revision to go on from. */
export type ChangesRead = (error: Error | undefined, changes: readonly RevisionEvents[], next: number) => void;

/** Where changes are read from. */
export interface ChangeSources {
  readonly recent: RecentChanges;
  readonly history: History;
  readonly compactRevision: () => number;
  readonly failed: (error: Error) => void;
}

/** Reads the changes of consecutive revisions, for watches. */
export class ChangeReads {
  readonly #sources: ChangeSources;

  constructor(sources: ChangeSources) {
    this.#sources = sources;
  }

  /**
   * Newest changes in memory; those of earlier checkpoints from files.
   *
   * @throws CoterieError ERR_COMPACTED, ERR_CORRUPT, ERR_STORAGE
   */
  read(from: number, maxBytes: number, done: ChangesRead): void {
    if (from < this.#sources.compactRevision()) {
      done(this.#compacted(from), [], from);
    } else if (from >= this.#sources.recent.firstRevision) {
      this.#take(from, maxBytes, done);
    } else {
      this.#readFiles(from, maxBytes).then(
        ({ changes, next }) => done(undefined, changes, next),
        (error: unknown) => done(error as Error, [], from),
      );
    }
  }

  #take(from: number, maxBytes: number, done: ChangesRead): void {
    let changes: readonly RevisionEvents[];
    try {
      changes = this.#recent(from, maxBytes);
    } catch (error) {
      done(error as Error, [], from);
      return;
    }
    done(undefined, changes, nextRevision(changes, from));
  }

  #recent(from: number, maxBytes: number): readonly RevisionEvents[] {
    try {
      return this.#sources.recent.take(from, maxBytes);
    } catch (error) {
      // Memory that changed by itself.
      this.#sources.failed(error as Error);
      throw error;
    }
  }

  async #readFiles(
    from: number,
    maxBytes: number,
  ): Promise<{ readonly changes: readonly RevisionEvents[]; readonly next: number }> {
    for (;;) {
      const { firstRevision } = this.#sources.recent;
      const changes = await this.#sources.history.read(from, maxBytes);
      // Compaction may have taken the files while they were read.
      if (from < this.#sources.compactRevision()) throw this.#compacted(from);
      if (changes.length > 0) return { changes, next: nextRevision(changes, from) };
      // No file holds a revision from there on, so memory did when we looked; it still does unless a checkpoint has
      // moved it on since.
      if (this.#sources.recent.firstRevision !== firstRevision) continue;
      const newest = this.#recent(firstRevision, maxBytes);
      // A revision that nobody made (a new store stands at one) is passed over, or a watch that begins there would ask
      // for it for ever.
      return { changes: newest, next: nextRevision(newest, firstRevision) };
    }
  }

  #compacted(revision: number): Error {
    const compactRevision = this.#sources.compactRevision();
    const message = `revision ${revision} is compacted; the oldest is ${compactRevision}`;
    return new CoterieError('ERR_COMPACTED', { message, compactRevision });
  }
}

function nextRevision(changes: readonly RevisionEvents[], from: number): number {
  const last = changes.at(-1);
  return last === undefined ? from : last.revision + 1;
}
