import { type BinaryKey, type KeyRange, onlyKey, RangeTree } from '@coterie/kv/commands';

/** The watchers of one key or range. A single watcher, the common case, needs no Set. */
export class WatcherGroup<W> {
  #one: W | undefined;
  #many: Set<W> | undefined;

  constructor(watcher: W) {
    this.#one = watcher;
  }

  /** Watchers may be added and removed during the iteration. */
  get watchers(): Iterable<W> {
    return this.#many ?? (this.#one === undefined ? [] : [this.#one]);
  }

  add(watcher: W): void {
    if (this.#many !== undefined) this.#many.add(watcher);
    else if (this.#one === undefined || this.#one === watcher) this.#one = watcher;
    else this.#many = new Set([this.#one, watcher]);
  }

  /** @returns whether no watcher is left */
  delete(watcher: W): boolean {
    this.#many?.delete(watcher);
    if (this.#one === watcher) this.#one = undefined;
    return this.#many === undefined ? this.#one === undefined : this.#many.size === 0;
  }
}

/**
 * Finds the watchers of a key, by a hash map for single keys and an interval tree for ranges. The cost of a key depends
 * only on its own watchers. Nothing else is stored per watcher, so idle ones are cheap.
 */
export class WatcherIndex<W> {
  readonly #keys = new Map<BinaryKey, WatcherGroup<W>>();
  readonly #ranges = new RangeTree<WatcherGroup<W>>();
  #size = 0;

  /** The number of watchers. */
  get size(): number {
    return this.#size;
  }

  /** A watcher must be deleted before it is added again. */
  add(ranges: readonly KeyRange[], watcher: W): void {
    this.#size++;
    for (const range of ranges) {
      const key = onlyKey(range);
      const group = key === undefined ? this.#ranges.get(range) : this.#keys.get(key);
      if (group !== undefined) group.add(watcher);
      else if (key === undefined) this.#ranges.add(range, new WatcherGroup(watcher));
      else this.#keys.set(key, new WatcherGroup(watcher));
    }
  }

  /** @param ranges as they were added */
  delete(ranges: readonly KeyRange[], watcher: W): void {
    this.#size--;
    for (const range of ranges) {
      const key = onlyKey(range);
      // A range that a watch lists twice has one group.
      const group = key === undefined ? this.#ranges.get(range) : this.#keys.get(key);
      if (group?.delete(watcher) !== true) continue;
      if (key === undefined) this.#ranges.delete(range);
      else this.#keys.delete(key);
    }
  }

  /** Calls back for each group that matches the key. A watcher with overlapping ranges is in several. */
  find(key: BinaryKey, found: (group: WatcherGroup<W>) => void): void {
    const exact = this.#keys.get(key);
    if (exact !== undefined) found(exact);
    this.#ranges.find(key, found);
  }
}
