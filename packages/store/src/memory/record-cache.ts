import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';
import { ShardedMap } from './sharded-map.js';
import { Generation, type CacheEntry } from './generation.js';
import { slabValueBytes, ValueSlabs } from './value-slabs.js';

/** What is known of a key; a `record` of undefined: that it is absent. */
export interface Known {
  readonly record: KeyRecord | undefined;
}

/** What an entry costs beside its key and value: record, Map slot, array view. */
const entryBytes = 250;
/** The generation of what has not come in yet, or has left. */
const none = -1;
/** How finely age is told. */
const generationsMax = 8;
/** An entry that is asked for becomes one of the youngest again when it is this many generations old. */
const renewedAtAge = generationsMax / 2;
/** Entries of the oldest generation that one call looks at, at the most. */
const stepsMax = 1024;
/** So many at least, while there are more generations than there should be: faster than they come. */
const stepsLeast = 4;
/** Less waste than this is not worth a sweep. */
const wasteBytesMin = 512 * 1024;
/** Entries that a sweep passes with each put: so many that it ends before the next one is due. */
const sweptPerPut = 16;
/** And with each look: some milliseconds. */
const sweptPerTick = 8_192;

/**
 * The newest records by key, in a bounded number of bytes; keys known to be absent too.
 *
 * Contract with its owner: an entry is the newest version of its key. So whoever changes a key puts the new version
 * here, and what was read from a disk is put only where nothing newer is known. One look here then answers for memory
 * and disk alike, which is what nearly every write needs.
 *
 * Entries know their generation, and what goes is taken off the oldest one, a little with each entry that comes: as
 * long as what is asked for fits, all of it stays. (Generations that go as a whole hold between half and all of the
 * bytes, and of 100,000 keys that just fit a tenth was always read from the disk again.)
 *
 * Writes leave waste: a replaced value is a hole in a slab that its neighbours keep alive, and a deleted key is an
 * entry that may never be asked for. When there is as much waste as content, a sweep packs the values that stay and
 * forgets absent keys. So memory follows the data, and the cost of sweeps follows the writes.
 */
export class RecordCache {
  readonly #limitBytes: number;
  #entries = new ShardedMap<CacheEntry>();
  /** Oldest first, never empty; the last one is being filled. */
  #generations: Generation[] = [new Generation(0)];
  #bytes = 0;
  #live = 0;
  /** For values that stay longer than those beside which they were written. */
  #slabs = new ValueSlabs();
  /** Since the last sweep began. */
  #wasteBytes = 0;
  /** What the sweep under way has yet to finish. */
  #sweeping: Generation[] = [];

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** How many keys it knows that are there. */
  get live(): number {
    return this.#live;
  }

  /** @returns undefined when nothing is known */
  get(key: BinaryKey): Known | undefined {
    const entry = this.#entries.get(key);
    if (entry === undefined || this.#youngest.number - entry.generation < renewedAtAge) return entry;
    const known = { record: entry.record };
    this.#pack(entry.record);
    this.#join(entry);
    return known;
  }

  put(key: BinaryKey, record: KeyRecord | undefined): void {
    this.#sweep(sweptPerPut);
    const entry = this.#entries.get(key);
    if (entry === undefined) {
      const added: CacheEntry = { key, record, generation: none, fresh: true };
      this.#entries.set(key, added);
      this.#bytes += bytesOf(key, record);
      this.#live += liveKeys(record);
      this.#join(added);
      return;
    }
    const replacedBytes = valueBytes(entry.record);
    if (replacedBytes <= slabValueBytes) this.#wasteBytes += replacedBytes;
    // Twice, since it also counts as content, against which waste is held.
    if (record === undefined) this.#wasteBytes += 2 * bytesOf(key, undefined);
    this.#bytes += valueBytes(record) - replacedBytes;
    this.#live += liveKeys(record) - liveKeys(entry.record);
    entry.record = record;
    entry.fresh = record !== undefined;
    const old = this.#youngest.number - entry.generation >= renewedAtAge;
    // What grows in its place takes that of others, who are older then.
    if (old || this.#bytes > this.#limitBytes) this.#join(entry);
  }

  /** About once a second: a sweep also ends where the writes have. */
  tick(): void {
    this.#sweep(sweptPerTick);
  }

  clear(): void {
    this.#entries = new ShardedMap();
    this.#generations = [new Generation(0)];
    this.#sweeping = [];
    this.#bytes = 0;
    this.#wasteBytes = 0;
    this.#live = 0;
  }

  get #youngest(): Generation {
    return this.#generations[this.#generations.length - 1]!;
  }

  #join(entry: CacheEntry): void {
    let youngest = this.#youngest;
    // A key stands in each generation once, so that it goes from there when that generation does and not before.
    if (youngest.bytes >= this.#limitBytes / generationsMax || entry.generation === youngest.number) {
      youngest = new Generation(youngest.number + 1);
      this.#generations.push(youngest);
      this.#slabs = new ValueSlabs();
    }
    youngest.add(entry);
    youngest.bytes += bytesOf(entry.key, entry.record);
    this.#reap();
  }

  /**
   * Takes entries off the oldest generation while there are too many bytes; while there are only too many generations,
   * they go on in the next one.
   */
  #reap(): void {
    for (let steps = 0; steps < stepsMax; steps++) {
      const full = this.#bytes > this.#limitBytes;
      if (!full && (this.#generations.length <= generationsMax || steps >= stepsLeast)) return;
      const [oldest, next] = this.#generations as [Generation, Generation | undefined];
      const entry = oldest.take();
      if (entry === undefined) {
        if (next === undefined) return;
        this.#generations.shift();
        continue;
      }
      if (entry.generation !== oldest.number) continue;
      if (full || next === undefined) this.#evict(entry);
      else next.add(entry);
    }
  }

  #evict(entry: CacheEntry): void {
    this.#entries.delete(entry.key);
    this.#bytes -= bytesOf(entry.key, entry.record);
    this.#live -= liveKeys(entry.record);
    // Generations may list it for a while yet.
    entry.record = undefined;
    entry.generation = none;
  }

  #sweep(entries: number): void {
    if (this.#sweeping.length === 0) {
      if (this.#wasteBytes < Math.max(this.#bytes, Math.min(wasteBytesMin, this.#limitBytes))) return;
      this.#wasteBytes = 0;
      this.#sweeping = [...this.#generations];
      for (const generation of this.#sweeping) generation.beginSweep();
    }
    for (let steps = 0; steps < entries && this.#sweeping.length > 0; steps++) {
      if (!this.#sweeping.at(-1)!.sweepOne(this.#tidy)) this.#sweeping.pop();
    }
  }

  /** A fresh value is likely to be replaced soon, and a key that was just found absent is about to be applied. */
  readonly #tidy = (entry: CacheEntry): void => {
    if (entry.fresh) entry.fresh = false;
    else if (entry.record === undefined) this.#evict(entry);
    else this.#pack(entry.record);
  };

  /** In place, so that a memtable lets go of the old slab too. The bytes are equal, and the old ones stay readable. */
  #pack(record: { value: Uint8Array } | undefined): void {
    if (record === undefined || record.value.buffer.byteLength <= 2 * record.value.length + entryBytes) return;
    record.value = this.#slabs.keep(record.value);
  }
}

function bytesOf(key: BinaryKey, record: KeyRecord | undefined): number {
  return entryBytes + key.length + valueBytes(record);
}

const liveKeys = (record: KeyRecord | undefined): number => (record === undefined ? 0 : 1);

function valueBytes(record: KeyRecord | undefined): number {
  return record === undefined ? 0 : record.value.length;
}
