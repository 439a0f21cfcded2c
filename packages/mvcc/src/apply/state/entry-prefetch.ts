import { invariant } from '@coterie/errors';
import { featureLevels } from '@coterie/kv/commands';
import type { CommittedEntry } from '@coterie/raft';
import type { Store } from '@coterie/store';
import type { EntryCommands, ReadEntry } from './entry-commands.js';
import { findScanLimit, noScanLimit, withStop } from './scan-limit.js';

/** Prefetches what entries will read, if possible before they are committed. */
export class EntryPrefetch {
  readonly #store: Store;
  readonly #commands: EntryCommands;
  readonly #featureLevel: () => number;

  constructor(store: Store, commands: EntryCommands, featureLevel: () => number) {
    this.#featureLevel = featureLevel;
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
    const { keys, ranges } = read.wanted;
    const limited = ranges.length > 0 && this.#featureLevel() >= featureLevels.counters;
    const needed = limited ? (read.limitedRanges ??= ranges.map(withStop)) : ranges;
    // The store loads ranges in order and in portions, so loading stops soon after the limit.
    const known = limited ? findScanLimit(needed, this.#store) : noScanLimit;
    if (!this.#store.prefetch({ keys, ranges: known === undefined || known === noScanLimit ? needed : [] }, ready)) {
      this.#commands.keysLoaded(entry);
      return false;
    }
    const limit = known ?? findScanLimit(needed, this.#store);
    invariant(limit !== undefined, 'the ranges of a prefetched entry are loaded');
    read.scanLimit = limit;
    return true;
  }
}
