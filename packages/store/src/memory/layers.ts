import type { DiskImage } from '../images/disk-image.js';
import { DeletedSample } from './deleted-sample.js';
import { Memtable } from './memtable.js';
import { MemtableStack } from './memtable-stack.js';
import type { RecordCache } from './record-cache.js';
import type { ScannedKeys } from './scanned-keys.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyEvent, KeyRecord } from '../types.js';

/** The lookup order for a key's newest version: cache, active memtable, frozen memtable, disk. */
export class Layers {
  memtables = new MemtableStack(new Memtable(), undefined);
  /** The revision of the last change in the memtables. */
  revision = 0;
  readonly deleted = new DeletedSample();
  #keys: number;

  /** @param scanned of the current image @param keys the number of keys on disk */
  constructor(
    public image: DiskImage,
    readonly cache: RecordCache,
    readonly scanned: ScannedKeys,
    keys: number,
  ) {
    this.#keys = keys;
  }

  /** The number of live keys. */
  get keys(): number {
    return this.#keys;
  }

  /**
   * Looks a key up in memory.
   *
   * If the cache holds every live key, a miss means that the key does not exist. So a store that fits in the cache
   * creates keys without disk reads: a new store from the start, a reopened one once all its keys were read.
   */
  peek(key: BinaryKey): KeyRecord | undefined | 'on-disk' {
    const cached = this.cache.get(key);
    if (cached !== 'unknown') return cached;
    if (this.cache.live === this.#keys) return undefined;
    const version = this.memtables.find(key);
    return version === undefined ? 'on-disk' : version.record;
  }

  /** Whether `peek` would return 'on-disk'. It creates no record for a cached key. */
  needsDisk(key: BinaryKey): boolean {
    return this.cache.live !== this.#keys && !this.cache.has(key) && this.peek(key) === 'on-disk';
  }

  /** Applies a change to the memtable and the cache. */
  put({ key, before, after }: KeyEvent, revision: number): void {
    const { active } = this.memtables;
    active.set(key, revision, after, before !== undefined);
    active.operations++;
    // A key that never reached the disk usually leaves no tombstone.
    if (after === undefined && active.get(key) !== undefined) this.deleted.add(key, before?.value.length ?? 0);
    this.revision = revision;
    this.cache.put(key, after);
    this.#keys += (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1);
  }

  /**
   * Caches a record read from an image, if the image is current and memory has no version of the key. Both checks are
   * needed: a key that was changed and checkpointed during the read is no longer in the memtables.
   */
  admit(image: DiskImage, key: BinaryKey, record: KeyRecord | undefined): void {
    if (image === this.image && this.needsDisk(key)) this.cache.put(key, record);
  }

  /** Begins a checkpoint. @param image for the readers that see the frozen memtable in front of the disk */
  freeze(image: DiskImage): Memtable {
    const frozen = this.memtables.active;
    this.#replace(image, new MemtableStack(new Memtable(), frozen));
    return frozen;
  }

  /** Ends a checkpoint. @param image contains the frozen memtable's changes */
  dropFrozen(image: DiskImage): void {
    // Until now, the frozen memtable has hidden every key in which the images differ.
    this.scanned.clear();
    this.#replace(image, new MemtableStack(this.memtables.active, undefined));
  }

  #replace(image: DiskImage, memtables: MemtableStack): void {
    const old = this.image;
    this.image = image;
    this.memtables = memtables;
    old.release();
  }
}
