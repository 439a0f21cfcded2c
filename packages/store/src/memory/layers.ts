import type { DiskImage } from '../images/disk-image.js';
import { Memtable } from './memtable.js';
import { MemtableStack } from './memtable-stack.js';
import type { RecordCache } from './record-cache.js';
import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyEvent, KeyRecord } from '../types.js';

/** Where the newest version of a key is looked for: cache, memtable, frozen memtable, disk. */
export class Layers {
  memtables = new MemtableStack(new Memtable(), undefined);
  #keys: number;

  /** @param keys how many there are on the disk */
  constructor(
    public image: DiskImage,
    readonly cache: RecordCache,
    keys: number,
  ) {
    this.#keys = keys;
  }

  /** How many are alive. */
  get keys(): number {
    return this.#keys;
  }

  /**
   * What memory knows of a key.
   *
   * What the cache knows to be there is there. So when it knows as many keys as there are, all others are not: a new
   * store that fits into memory creates keys without asking the disk for each, an old one once it has seen all that it
   * has.
   */
  peek(key: BinaryKey): KeyRecord | undefined | 'on-disk' {
    const cached = this.cache.get(key);
    if (cached !== undefined) return cached.record;
    if (this.cache.live === this.#keys) return undefined;
    const version = this.memtables.find(key);
    return version === undefined ? 'on-disk' : version.record;
  }

  /** Takes in a change. */
  put({ key, before, after }: KeyEvent, revision: number): void {
    const { active } = this.memtables;
    active.set(key, revision, after, before !== undefined);
    active.operations++;
    this.cache.put(key, after);
    this.#keys += (after === undefined ? 0 : 1) - (before === undefined ? 0 : 1);
  }

  /**
   * Keeps what was read from an image, if it still is the newest: the image is the current one and memory does not know
   * the key. Both must hold: a key that was read, changed and taken into a checkpoint meanwhile has left the memtables,
   * and the image with them.
   */
  admit(image: DiskImage, key: BinaryKey, record: KeyRecord | undefined): void {
    if (image === this.image && this.peek(key) === 'on-disk') this.cache.put(key, record);
  }

  /** Begins a checkpoint. @param image for the readers that see the frozen memtable in front of the disk */
  freeze(image: DiskImage): Memtable {
    const frozen = this.memtables.active;
    this.#replace(image, new MemtableStack(new Memtable(), frozen));
    return frozen;
  }

  /** The frozen memtable is on disk: the new image holds it. */
  dropFrozen(image: DiskImage): void {
    this.#replace(image, new MemtableStack(this.memtables.active, undefined));
  }

  #replace(image: DiskImage, memtables: MemtableStack): void {
    const old = this.image;
    this.image = image;
    this.memtables = memtables;
    old.release();
  }
}
