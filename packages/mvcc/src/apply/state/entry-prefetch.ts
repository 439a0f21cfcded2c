import type { CommittedEntry } from '@coterie/raft';
import type { Store } from '@coterie/store';
import type { EntryCommands, ReadEntry } from './entry-commands.js';

/** Prefetches what entries will read, if possible before they are committed. */
export class EntryPrefetch {
  readonly #store: Store;
  readonly #commands: EntryCommands;

  constructor(store: Store, commands: EntryCommands) {
    this.#store = store;
    this.#commands = commands;
  }

  /** Loads keys only. Ranges are loaded right before apply, so that they do not evict those of an earlier entry. */
  foresee(entry: CommittedEntry): void {
    const read = entry.commands.length === 0 ? undefined : this.#commands.foresee(entry);
    if (read === undefined) return;
    const loading: NonNullable<ReadEntry['loading']> = {};
    const inMemory = this.#store.prefetch({ keys: read.wanted.keys, ranges: [] }, () => {
      read.loading = undefined;
      loading.ready?.();
    });
    if (!inMemory) read.loading = loading;
    this.#commands.keysLoaded(entry);
  }

  /** @see StateMachine.prepare */
  prepare(entry: CommittedEntry, ready: () => void): boolean {
    if (entry.commands.length === 0) return true;
    if (this.#store.hasRoom?.(ready) === false) return false;
    const read = this.#commands.of(entry);
    if (read.loading !== undefined) {
      read.loading.ready = ready;
      return false;
    }
    if (this.#store.prefetch(read.wanted, ready)) return true;
    this.#commands.keysLoaded(entry);
    return false;
  }
}
