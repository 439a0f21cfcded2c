import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';
import { OrderedIndex } from './ordered-index.js';
import { RecordIndex } from './record-index.js';
import { none, RecordLog, type Address } from './record-log.js';

/** A version of a key in memory. `record` is undefined if the key was deleted. */
export interface Version {
  readonly key: BinaryKey;
  readonly record: KeyRecord | undefined;
}

/** A version's flags: no lower layer has its key, so a delete needs no tombstone; it is kept only for views. */
const fresh = 2;
const superseded = 4;

/** The overhead of a stored record. */
const headBytes = 50;
const recordBytes = (key: BinaryKey, valueLength: number): number => headBytes + key.length + Math.max(0, valueLength);
/** The memory of a key in the sorted index, besides its characters. */
const createdKeyBytes = 32;

/** How many tombstones each change removes from the index once no view is open. Bounds the work per change. */
const tombstonesPerChange = 16;

/**
 * The changes since a checkpoint: the newest version of each changed key, and a sorted index of the created keys.
 *
 * A scan finds all other keys in a lower layer, on disk or in the frozen memtable's index. So an overwrite needs no
 * sorted insert, which is expensive for keys with a common prefix. The index omits deleted keys too, so that scanning a
 * queue's head does not visit every popped key. While a view is open, versions link to their predecessors and deleted
 * keys stay in the index.
 */
export class Memtable {
  readonly #log = new RecordLog();
  readonly #newest = new RecordIndex(this.#log);
  /** Live keys that did not exist when they were put. */
  readonly #created = new OrderedIndex();
  #createdBytes = 0;
  #tombstones: BinaryKey[] = [];
  #views = 0;
  /** The size of the changes' history frames, which include the values that they replaced. */
  historyBytes = 0;
  /** The part of `historyBytes` that is only in memory. */
  unwrittenBytes = 0;
  /** About how many bytes a checkpoint writes: the newest version of each key. */
  recordBytes = 0;
  operations = 0;

  /** The memory that a checkpoint frees. A replaced version counts, unless it was overwritten or is large. */
  get bytes(): number {
    const { liveBytes, discardedBytes } = this.#log;
    return liveBytes + discardedBytes + this.#newest.bytes + this.#createdBytes + this.unwrittenBytes;
  }

  /** The number of changed keys, including deleted ones. */
  get keys(): number {
    return this.#newest.size;
  }

  addHistory(bytes: number): void {
    this.historyBytes += bytes;
    this.unwrittenBytes += bytes;
  }

  get(key: BinaryKey): Version | undefined {
    return this.#version(key, this.#newest.get(key));
  }

  /** The version of a key that was the newest at a revision. */
  at(key: BinaryKey, revision: number): Version | undefined {
    let address = this.#newest.get(key);
    while (address !== none && this.#log.revision(address) > revision) address = this.#log.link(address);
    return this.#version(key, address);
  }

  /**
   * @param record its `modRevision` must be `revision`
   * @param existed whether the key was alive before: in this memtable or below it
   */
  set(key: BinaryKey, revision: number, record: KeyRecord | undefined, existed: boolean): void {
    const previous = this.#newest.get(key);
    const watched = this.#views > 0;
    this.#updateCreated(key, record !== undefined, existed);
    if (previous !== none) this.recordBytes -= recordBytes(key, this.#log.valueLength(previous));
    const isFresh = previous === none ? !existed : this.#log.hasFlag(previous, fresh);
    if (record === undefined && isFresh && !watched) {
      this.#newest.delete(key);
      if (previous !== none) this.#log.discard(previous);
      return;
    }
    this.recordBytes += recordBytes(key, record?.value.length ?? 0);
    if (watched || previous === none || record === undefined || !this.#log.overwrite(previous, record)) {
      const older = watched ? previous : none;
      const log = this.#log;
      const address = record === undefined ? log.appendTombstone(key, revision, older) : log.append(key, record, older);
      if (isFresh) log.setFlag(address, fresh);
      this.#newest.set(key, address);
      if (older !== none) log.setFlag(older, superseded);
      else if (previous !== none) log.discard(previous);
    }
    if (!watched && this.#tombstones.length > 0) this.#purgeTombstones();
  }

  /** All changed keys, including deleted ones. Only for a frozen memtable. */
  *changedKeys(): Generator<BinaryKey, void> {
    const log = this.#log;
    for (const address of log.addresses()) if (!log.hasFlag(address, superseded)) yield log.key(address);
  }

  /** The newest record of a changed key. Only for a frozen memtable: the value is not copied. */
  borrow(key: BinaryKey): KeyRecord | undefined {
    return this.#log.borrow(this.#newest.get(key));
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

  #version(key: BinaryKey, address: Address): Version | undefined {
    return address === none ? undefined : { key, record: this.#log.record(address) };
  }

  #updateCreated(key: BinaryKey, exists: boolean, existed: boolean): void {
    if (exists) {
      if (!existed && this.#created.add(key)) this.#createdBytes += createdKeyBytes + key.length;
    } else if (this.#views > 0) {
      this.#tombstones.push(key);
    } else {
      this.#created.delete(key);
    }
  }

  #purgeTombstones(): void {
    for (const key of this.#tombstones.splice(-tombstonesPerChange)) {
      if (this.get(key)?.record === undefined) this.#created.delete(key);
    }
  }
}
