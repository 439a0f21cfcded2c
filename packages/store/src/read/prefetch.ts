import { InvariantError } from '@coterie/errors';
import { ByteQueue } from '../history/byte-queue.js';
import type { DiskImage, RecordCursor } from '../images/disk-image.js';
import type { Layers } from '../memory/layers.js';
import type { Version } from '../memory/memtable.js';
import { mergeOrdered, newest } from '../memory/memtable-stack.js';
import type { StoreLimits } from '../store-limits.js';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord, Wanted, WantedRange } from '../types.js';
import { readAndCache } from './point-reads.js';

/** The records of a range on disk, without those that were deleted in memory. */
interface LoadedRange {
  readonly image: DiskImage;
  readonly records: KeyedRecord[];
  /** The exclusive end of the loaded part; undefined if the whole range is loaded. */
  readonly coveredTo: BinaryKey | undefined;
  readonly bytes: number;
  /** The size of the records whose values were not kept, and are read on access. */
  readonly droppedBytes: number;
}

/** The ranges of one entry by id. */
type Needed = ReadonlyMap<string, Required<WantedRange>>;

/** The most keys per disk read. */
const readKeys = 128;
/** The expected size of all values that are being read by key. */
const readingBytes = 8 << 20;
/** The size of a value is unknown until it is read. The estimate starts at the largest, and falls with each read. */
const estimate = { max: 1 << 20, min: 16 << 10, decay: 1 / 8 } as const;
/** Values of this size stay in the cache only briefly if apply has read them. */
export const largeValueBytes = 64 << 10;
/** A shared read accepts no more entries once it has this many keys, because its first entry waits for all. */
const gatheredKeys = 64;
/** The smallest page of a range once the loaded ranges fill half of their memory. */
const crowdedRecordsMin = 32;
/** How many images one load tries. After that, apply reads the keys synchronously. */
const triesMax = 5;
/** The memory overhead of a loaded record. */
const recordBytes = 200;
const noRanges: Needed = new Map();
const emptyValue = new Uint8Array(0);

/** An empty range takes memory too. */
const emptyBytes = ({ start, end = '' }: KeyRange): number => recordBytes + start.length + end.length;
const isDeleted = (version: Version | undefined): boolean => version !== undefined && version.record === undefined;

/**
 * Loads the keys and ranges that entries will read, so that apply does not block on the disk.
 *
 * A loaded range holds only records from disk. A scan merges the memtables over it, so writes do not invalidate it. A
 * checkpoint does: it drops the frozen memtable, whose changes the loaded range lacks. So a range is valid only for its
 * image. The applier then prefetches again, and since it applies nothing meanwhile, no further checkpoint starts.
 */
export class Prefetch {
  readonly #layers: Layers;
  readonly #limits: StoreLimits;
  readonly #failed: (error: Error) => void;
  readonly #ranges = new Map<string, LoadedRange>();
  /** Keys that the next microtask reads together. */
  #gathered: BinaryKey[] | undefined;
  #gatheredLoad = Promise.resolve();
  /** The ranges of the entry that is applied next. */
  #wanted: Wanted['ranges'] | undefined;
  readonly #keyReads = new ByteQueue(readingBytes);
  #valueBytes: number = estimate.max;
  readonly #large: { readonly key: BinaryKey; readonly bytes: number }[] = [];
  #largeBytes = 0;
  #bytes = 0;
  #loads = 0;
  #steps = 0;

  constructor(layers: Layers, limits: StoreLimits, failed: (error: Error) => void) {
    this.#layers = layers;
    this.#limits = limits;
    this.#failed = failed;
  }

  /** The memory of the loaded ranges. Loaded keys are in the cache. */
  get bytes(): number {
    return this.#bytes;
  }

  get loading(): boolean {
    return this.#loads > 0;
  }

  /** The number of completed disk reads. */
  get steps(): number {
    return this.#steps;
  }

  /** @see Store.prefetch */
  prefetch(wanted: Wanted, ready: () => void): boolean {
    const keys = this.#onDisk(wanted.keys);
    // An entry needs all its ranges at once. If they evicted each other, it would never be ready.
    const needed = wanted.ranges.length === 0 ? noRanges : byId(wanted.ranges);
    if (wanted.ranges !== this.#wanted && wanted.ranges.length > 0) {
      this.#wanted = wanted.ranges;
      // This entry may need the records that an earlier one left on the disk, and must not read them in apply.
      for (const id of needed.keys()) if ((this.#ranges.get(id)?.droppedBytes ?? 0) > 0) this.#drop(id);
    }
    const ranges = [...needed.values()].filter(
      ({ range, limit, stopBytes }) =>
        !this.#isWhole(range) && !this.#keepIfEmpty(range, needed) && this.scan(range, limit, stopBytes) === undefined,
    );
    if (keys.length === 0 && ranges.length === 0) return true;
    const joins = this.loading && ranges.length === 0 && keys.length < gatheredKeys;
    (joins ? this.#gather(keys) : this.#load(keys, ranges, needed)).then(ready).catch(this.#failed);
    return false;
  }

  /** Shares one read between small entries: a trip through the thread pool costs more than a dozen keys. */
  #gather(more: readonly BinaryKey[]): Promise<void> {
    if (this.#gathered === undefined || this.#gathered.length >= gatheredKeys) {
      this.#gathered = [];
      this.#gatheredLoad = this.#load(this.#gathered, [], noRanges);
    }
    this.#gathered.push(...more);
    return this.#gatheredLoad;
  }

  /** Whether the whole range is loaded, so that a scan with any limit succeeds. */
  #isWhole(range: KeyRange): boolean {
    const loaded = this.#ranges.get(rangeId(range));
    return loaded?.image === this.#layers.image && loaded.coveredTo === undefined;
  }

  /** Loads a range without the disk, if the current image is known to have no key in it. */
  #keepIfEmpty(range: KeyRange, needed: Needed): boolean {
    const { image, scanned } = this.#layers;
    if (scanned.get(range, false, 1)?.length !== 0) return false;
    const bytes = emptyBytes(range);
    this.#keep(rangeId(range), { image, records: [], bytes, droppedBytes: 0, coveredTo: undefined }, needed);
    return true;
  }

  /**
   * Finds the first key from the start of a range, even beyond its end. LevelDB seeks that far anyway, and then every
   * other range before that key is known to be empty, such as the queues of free locks.
   */
  async #findNextKey(image: DiskImage, { start }: KeyRange): Promise<void> {
    const cursor = image.iterate({ start }, false, 1, 1);
    const keys = (await cursor.next().finally(() => cursor.close())).map(({ key }) => key);
    this.#steps++;
    if (image === this.#layers.image) this.#layers.scanned.set({ start }, false, keys);
  }

  /** @see Store.scan */
  scan(range: KeyRange, limit: number, stopBytes = Infinity): readonly KeyedRecord[] | undefined {
    const { image, memtables } = this.#layers;
    const loaded = this.#ranges.get(rangeId(range));
    if (loaded?.image !== image) return undefined;
    // Otherwise each scan of a queue's head would pass all that was taken. If such a key returns, it counts as created.
    const live = loaded.records.findIndex(({ key }) => !isDeleted(memtables.find(key)));
    if (live !== 0) loaded.records.splice(0, live < 0 ? Infinity : live);
    const found: KeyedRecord[] = [];
    let size = 0;
    const visible = memtables.visible(loaded.records, newest);
    for (const next of mergeOrdered(visible, memtables.created(range, false, newest), false)) {
      if (loaded.coveredTo !== undefined && next.key >= loaded.coveredTo) return undefined;
      found.push(next);
      size += next.key.length + (next.head?.valueBytes ?? next.record.value.length);
      if (found.length >= limit || size > stopBytes) return found;
    }
    return loaded.coveredTo === undefined ? found : undefined;
  }

  #onDisk(keys: readonly BinaryKey[]): readonly BinaryKey[] {
    return keys.filter((key) => this.#layers.needsDisk(key));
  }

  async #load(keys: readonly BinaryKey[], ranges: readonly Required<WantedRange>[], needed: Needed): Promise<void> {
    let { image } = this.#layers;
    await this.#loadFrom(image, keys, ranges, needed);
    // If a checkpoint began or ended meanwhile, the keys were not cached. The applier requests ranges again itself.
    for (let tries = 1; image !== this.#layers.image && tries < triesMax; tries++) {
      image = this.#layers.image;
      await this.#loadFrom(image, this.#onDisk(keys), [], needed);
    }
  }

  async #loadFrom(
    image: DiskImage,
    keys: readonly BinaryKey[],
    ranges: readonly Required<WantedRange>[],
    needed: Needed,
  ): Promise<void> {
    image.hold();
    if (this.#loads++ === 0) this.#valueBytes = estimate.max;
    try {
      if (keys === this.#gathered) {
        await Promise.resolve();
        if (keys === this.#gathered) this.#gathered = undefined;
      }
      await this.#loadKeys(image, [...new Set(keys)]);
      let bytes = 0;
      for (const wanted of ranges) {
        // The applier requests the rest next. A checkpoint may invalidate all of this before then.
        // Nothing is kept of an old image, where each search for the next key would pass all keys created since.
        if (bytes > this.#limits.prefetchBytes || image !== this.#layers.image) break;
        bytes += await this.#loadRange(image, wanted, needed);
      }
    } catch (error) {
      // Nothing is kept of an old image, so the loss of its before-images must not stop apply.
      if (image === this.#layers.image || error instanceof InvariantError) throw error;
    } finally {
      this.#loads--;
      image.release();
    }
  }

  /** Stops after half of `prefetchBytes`: more values would evict the first ones, and apply may never ask for them. */
  async #loadKeys(image: DiskImage, keys: readonly BinaryKey[]): Promise<void> {
    for (let at = 0, bytes = 0; at < keys.length && bytes <= this.#limits.prefetchBytes / 2;) {
      const some = keys.slice(at, (at += Math.min(readKeys, Math.ceil(readingBytes / this.#valueBytes))));
      const read = (): ReturnType<typeof readAndCache> => readAndCache(this.#layers, image, some);
      const records = await this.#keyReads.run(some.length * this.#valueBytes, read);
      const size = records.reduce((sum, record) => sum + (record?.value.length ?? 0), 0);
      this.#valueBytes = Math.ceil(Math.max(estimate.min, this.#valueBytes * estimate.decay, size / some.length));
      bytes += size;
      this.#steps++;
      for (const [nth, record] of records.entries()) this.#limitLarge(some[nth]!, record?.value.length ?? 0);
    }
  }

  /**
   * Evicts the large values that were loaded earliest. If they passed through the whole cache, they would displace all
   * else, and stay in memory until a full garbage collection.
   */
  #limitLarge(key: BinaryKey, bytes: number): void {
    if (bytes < largeValueBytes) return;
    this.#large.push({ key, bytes });
    for (this.#largeBytes += bytes; this.#largeBytes > this.#limits.prefetchBytes / 2 && this.#large.length > 1;) {
      const earliest = this.#large.shift()!;
      this.#layers.cache.evict(earliest.key);
      this.#largeBytes -= earliest.bytes;
    }
  }

  async #loadRange(image: DiskImage, wanted: Required<WantedRange>, needed: Needed): Promise<number> {
    const { range, limit, bytes } = wanted;
    const id = rangeId(range);
    if (this.#layers.scanned.get(range, false, 1) === undefined) await this.#findNextKey(image, range);
    if (this.#keepIfEmpty(range, needed)) return emptyBytes(range);
    this.#evict(needed);
    // What remains above the limit belongs to this entry, whose ranges share their bytes.
    const bytesLeft = bytes - Math.max(0, this.#bytes - this.#limits.prefetchBytes);
    const rest = image.deletedRuns.rest(range, false, newest);
    // Whole pages of many ranges, such as the heads of hundreds of queues, would evict each other before their use.
    const ahead = this.#bytes > this.#limits.prefetchBytes / 2 ? Math.max(2 * limit, crowdedRecordsMin) : undefined;
    const cursor = image.iterate(rest, false, this.#limits.sliceBytes, bytesLeft > 0 ? ahead : limit);
    try {
      const loaded = await this.#collect(image, cursor, { ...wanted, bytes: bytesLeft });
      this.#keep(id, loaded, needed);
      return loaded.bytes + loaded.droppedBytes;
    } finally {
      cursor.close();
    }
  }

  /** Reads whole pages until it has `limit` records that are not deleted in memory. Beyond `bytes` it keeps no more. */
  async #collect(image: DiskImage, cursor: RecordCursor, wanted: Required<WantedRange>): Promise<LoadedRange> {
    const { range, limit, bytes: bytesMax, stopBytes } = wanted;
    const records: KeyedRecord[] = [];
    let droppedBytes = 0;
    let size = 0;
    let bytes = emptyBytes(range);
    for (;;) {
      const page = await cursor.next();
      this.#steps++;
      for (const entry of page) {
        const version = this.#layers.memtables.find(entry.key);
        if (isDeleted(version)) continue;
        if (bytes > bytesMax && records.length >= limit)
          return { image, records, bytes, droppedBytes, coveredTo: entry.key };
        // A newer version in memory may be smaller.
        if (version === undefined) size += entry.key.length + entry.record.value.length;
        const partial = bytes > bytesMax;
        if (partial) droppedBytes += entry.key.length + entry.record.value.length;
        records.push(partial ? new RecordOnDisk(image, entry) : entry);
        bytes += recordBytes + entry.key.length + (partial ? 0 : entry.record.value.length);
      }
      const last = page.at(-1);
      if (last === undefined) return { image, records, bytes, droppedBytes, coveredTo: undefined };
      const coveredTo = `${last.key}\0`;
      if (records.length === 0 && image === this.#layers.image)
        image.deletedRuns.remember(range, false, last.key, this.#layers.revision);
      if (records.length >= limit || size > stopBytes) return { image, records, bytes, droppedBytes, coveredTo };
    }
  }

  #keep(id: string, loaded: LoadedRange, needed: Needed): void {
    if (loaded.image !== this.#layers.image) return;
    this.#drop(id);
    this.#ranges.set(id, loaded);
    this.#bytes += loaded.bytes;
    this.#evict(needed);
  }

  #evict(needed: Needed): void {
    for (const [oldest, { image }] of this.#ranges) {
      const outdated = image !== this.#layers.image;
      // Ranges are in load order, so no later one is outdated.
      if (!outdated && this.#bytes <= this.#limits.prefetchBytes) return;
      if (outdated || !needed.has(oldest)) this.#drop(oldest);
    }
  }

  #drop(id: string): void {
    const old = this.#ranges.get(id);
    if (old === undefined) return;
    this.#ranges.delete(id);
    this.#bytes -= old.bytes;
  }
}

/** Valid while the image is current and the memtables have no version of the key, as it is in a scan's result. */
class RecordOnDisk implements KeyedRecord {
  readonly key: BinaryKey;
  readonly head: NonNullable<KeyedRecord['head']>;
  readonly #image: DiskImage;

  constructor(image: DiskImage, { key, record }: KeyedRecord) {
    const { value, createRevision, modRevision, version, lease, crc32c } = record;
    this.key = key;
    this.head = { value: emptyValue, createRevision, modRevision, version, lease, crc32c, valueBytes: value.length };
    this.#image = image;
  }

  get record(): KeyRecord {
    return this.#image.getSync(this.key)!;
  }
}

/** Merges equal ranges, in the order of their first use. */
function byId(ranges: Wanted['ranges']): Needed {
  const merged = new Map<string, Required<WantedRange>>();
  for (const { range, limit, bytes = Infinity, stopBytes = Infinity } of ranges) {
    const id = rangeId(range);
    const known = merged.get(id) ?? { limit, bytes, stopBytes };
    const sizes = { bytes: Math.max(bytes, known.bytes), stopBytes: Math.max(stopBytes, known.stopBytes) };
    merged.set(id, { range, limit: Math.max(limit, known.limit), ...sizes });
  }
  return merged;
}

/** Keys have no characters above U+00FF, so the separators are unambiguous. */
function rangeId(range: KeyRange): string {
  return `${range.start}\u0100${range.end ?? '\u0101'}`;
}
