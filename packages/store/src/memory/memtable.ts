import { OrderedIndex } from './ordered-index.js';
import { slabValueBytes } from './value-slabs.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';

/** A version of a key in memory. `record` undefined: deleted by that revision. */
export interface Version {
  readonly revision: number;
  readonly record: KeyRecord | undefined;
  /** The previous version in this memtable, kept while a view may need it. */
  readonly older: Version | undefined;
}

interface Slot {
  revision: number;
  record: KeyRecord | undefined;
  older: Version | undefined;
}

/** The overhead of a stored record. */
const headBytes = 50;

const recordBytes = (key: BinaryKey, record: KeyRecord | undefined): number =>
  headBytes + key.length + (record?.value.length ?? 0);

/** The memory of a version besides its key and value: record, array view, slots in memtable and cache. */
const versionBytes = 250;

/** How many tombstones each change removes from the index once no view is open. Bounds the work per change. */
const tombstonesPerChange = 16;

/**
 * The changes since a checkpoint: the newest version of each changed key, and a sorted index of the created keys.
 *
 * A scan finds all other keys in a lower layer, on disk or in the frozen memtable's index. So an overwrite needs no
 * sorted insert, which is expensive for keys with a common prefix. The index omits deleted keys too, so that scanning a
 * queue's head does not visit every popped key. While a view is open, versions keep their predecessors and deleted keys
 * stay in the index.
 */
export class Memtable {
  readonly #versions = new Map<BinaryKey, Slot>();
  /** Keys that no lower layer has. Deleting one needs no tombstone. */
  readonly #fresh = new Set<BinaryKey>();
  /** Live keys that did not exist when they were put. */
  readonly #created = new OrderedIndex();
  #tombstones: BinaryKey[] = [];
  #views = 0;
  /** Estimated memory of the versions. */
  #bytes = 0;
  /** The size of the changes' history frames, which include the values that they replaced. */
  historyBytes = 0;
  /** The part of `historyBytes` that is only in memory. */
  unwrittenBytes = 0;
  /** About how many bytes a checkpoint writes: the newest version of each key. */
  recordBytes = 0;
  operations = 0;

  /** The estimated memory that a checkpoint frees. */
  get bytes(): number {
    return this.#bytes + this.unwrittenBytes;
  }

  addHistory(bytes: number): void {
    this.historyBytes += bytes;
    this.unwrittenBytes += bytes;
  }

  /** The number of changed keys, including deleted ones. */
  get keys(): number {
    return this.#versions.size;
  }

  get(key: BinaryKey): Version | undefined {
    return this.#versions.get(key);
  }

  /** The version of a key that was the newest at a revision. */
  at(key: BinaryKey, revision: number): Version | undefined {
    let version: Version | undefined = this.#versions.get(key);
    while (version !== undefined && version.revision > revision) version = version.older;
    return version;
  }

  /** @param existed whether the key was alive before: in this memtable or below it */
  set(key: BinaryKey, revision: number, record: KeyRecord | undefined, existed: boolean): void {
    const previous = this.#versions.get(key);
    const watched = this.#views > 0;
    this.recordBytes += recordBytes(key, record) - (previous === undefined ? 0 : recordBytes(key, previous.record));
    this.#bytes += growth(key, record, watched ? undefined : previous);
    if (previous === undefined && !existed) this.#fresh.add(key);
    if (record !== undefined) {
      if (!existed) this.#created.add(key);
    } else if (watched) {
      this.#tombstones.push(key);
    } else {
      this.#created.delete(key);
      if (this.#fresh.delete(key)) {
        this.#versions.delete(key);
        this.recordBytes -= recordBytes(key, undefined);
        return;
      }
    }
    if (previous === undefined || watched) {
      this.#versions.set(key, { revision, record, older: watched ? previous : undefined });
    } else {
      // With no view open nothing else references the slot, and mutating it is cheaper than replacing it.
      previous.revision = revision;
      previous.record = record;
      previous.older = undefined;
    }
    if (!watched && this.#tombstones.length > 0) this.#purgeTombstones();
  }

  /** All changed keys, including deleted ones, unordered. */
  entries(): IterableIterator<[BinaryKey, Version]> {
    return this.#versions.entries();
  }

  /** The created keys in [start, end), possibly with some deleted ones. Do not write during the iteration. */
  created(start: BinaryKey, end: BinaryKey | undefined, reverse: boolean): Generator<BinaryKey, void> {
    return reverse ? this.#created.descending(start, end) : this.#created.ascending(start, end);
  }

  openView(): void {
    this.#views++;
  }

  closeView(): void {
    this.#views--;
  }

  #purgeTombstones(): void {
    for (const key of this.#tombstones.splice(-tombstonesPerChange)) {
      if (this.#versions.get(key)?.record === undefined) this.#created.delete(key);
    }
  }
}

/** The memory that a version adds. A replaced small value still counts, because its neighbors keep its slab alive. */
function growth(key: BinaryKey, record: KeyRecord | undefined, replaced: Version | undefined): number {
  const added = record?.value.length ?? 0;
  if (replaced === undefined) return added + key.length + versionBytes;
  const freed = replaced.record?.value.length ?? 0;
  return freed > slabValueBytes ? added - freed : added;
}
