import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';
import { RecordIndex } from './record-index.js';
import { none, RecordLog, type Address } from './record-log.js';
import { slabValueBytes } from './value-slabs.js';

/**
 * An entry's flags: it was read or overwritten since it was appended; its key was deleted, rather than found absent.
 */
const used = 2;
const deleted = 4;

/** The share of the limit up to which {@link RecordCache.hasRoom} holds. */
const roomShare = 3 / 4;
/** Less waste than this is not worth reclaiming. */
const wasteBytesMin = 512 * 1024;
/** By how much waste may take the cache over its limit. */
const wasteShare = 1 / 4;
/** A put reclaims from entries of this multiple of its own size, so reclaiming outruns the writes. */
const reclaimFactor = 6;
/** The least that a put reclaims from while the cache is over its limit: about a millisecond at most. */
const fullReclaimBytes = 64 * 1024;
/** What a tick reclaims from: a few milliseconds. */
const tickReclaimBytes = 1024 * 1024;
/** What a step counts for at least, so that small entries cannot make a call long. */
const stepBytes = 128;

/**
 * The newest records by key, and keys known to be absent, in a bounded number of bytes.
 *
 * An entry must be the newest version of its key. So the owner puts every change here, and puts a record from disk only
 * if it knows no newer one. One lookup then answers for memory and disk, which is what nearly every write needs.
 *
 * A put appends to a log unless it can overwrite in place, and memory is reclaimed from the log's start. While the
 * cache is over its limit, the oldest entry is evicted, or appended again if it was read (the CLOCK policy). Replaced
 * entries and deleted keys are waste. While waste exceeds content, the oldest entries are appended again, so that their
 * segments can be freed. Memory therefore stays at about twice the content, and at most a quarter above the limit. The
 * cost of reclaiming is proportional to the writes.
 */
export class RecordCache {
  readonly #limitBytes: number;
  #log = new RecordLog();
  #index = new RecordIndex(this.#log);
  #live = 0;
  /** The memory of the entries of deleted keys. */
  #deletedBytes = 0;

  constructor(limitBytes: number) {
    this.#limitBytes = limitBytes;
  }

  /** The number of cached keys that exist. */
  get live(): number {
    return this.#live;
  }

  /** The memory of content and waste. */
  get bytes(): number {
    return this.#log.liveBytes + this.#log.discardedBytes + this.#index.bytes;
  }

  /** Whether a record of this size fits well below the limit, so that a put of it evicts nothing. */
  hasRoom(recordBytes: number): boolean {
    return this.bytes + recordBytes <= roomShare * this.#limitBytes;
  }

  /** Whether `get` knows the key. Counts as a read. */
  has(key: BinaryKey): boolean {
    return this.#read(key) !== none;
  }

  /** @param valuesThrough see {@link RecordLog.record} @returns undefined if the key is known to be absent */
  get(key: BinaryKey, valuesThrough?: number): KeyRecord | undefined | 'unknown' {
    const address = this.#read(key);
    return address === none ? 'unknown' : this.#log.record(address, valuesThrough);
  }

  put(key: BinaryKey, record: KeyRecord | undefined): void {
    const previous = this.#index.get(key);
    if (previous !== none && record !== undefined && this.#log.overwrite(previous, record)) {
      this.#log.setFlag(previous, used);
      return;
    }
    const before = this.#log.liveBytes;
    const address = this.#log.append(key, record);
    const bytes = this.#log.liveBytes - before;
    this.#index.set(key, address);
    if (record !== undefined) this.#live++;
    if (previous !== none) {
      if (record === undefined && this.#log.valueLength(previous) >= 0) {
        this.#log.setFlag(address, deleted);
        this.#deletedBytes += bytes;
      }
      this.#discard(previous);
    }
    this.#reclaim(Math.max(reclaimFactor * (bytes + stepBytes), this.#full ? fullReclaimBytes : 0));
  }

  evict(key: BinaryKey): void {
    const address = this.#index.get(key);
    if (address === none) return;
    this.#index.delete(key);
    this.#discard(address);
  }

  /** Called about once a second, so that reclaiming continues after the last write. */
  tick(): void {
    this.#reclaim(tickReclaimBytes);
  }

  clear(): void {
    this.#log = new RecordLog();
    this.#index = new RecordIndex(this.#log);
    this.#live = 0;
    this.#deletedBytes = 0;
  }

  get #full(): boolean {
    return this.#log.liveBytes + this.#index.bytes > this.#limitBytes;
  }

  get #wasteful(): boolean {
    const { liveBytes, discardedBytes } = this.#log;
    const tolerated = Math.max(liveBytes - this.#deletedBytes, Math.min(wasteBytesMin, this.#limitBytes));
    return discardedBytes + this.#deletedBytes > tolerated || this.bytes > (1 + wasteShare) * this.#limitBytes;
  }

  #read(key: BinaryKey): Address {
    const address = this.#index.get(key);
    if (address !== none) this.#log.setFlag(address, used);
    return address;
  }

  #reclaim(budgetBytes: number): void {
    const log = this.#log;
    for (let left = budgetBytes; left > 0 && (this.#full || this.#wasteful); left -= stepBytes) {
      const address = log.oldest();
      if (address === none) continue;
      const key = log.key(address);
      const wasUsed = log.hasFlag(address, used);
      const full = this.#full;
      if (log.hasFlag(address, deleted) || (full && !wasUsed)) {
        this.#index.delete(key);
      } else {
        const record = log.borrow(address);
        const moved = log.append(key, record);
        if (wasUsed && !full) log.setFlag(moved, used);
        this.#index.set(key, moved);
        if (record !== undefined) this.#live++;
        // A large value is not copied.
        left -= key.length + Math.min(record?.value.length ?? 0, slabValueBytes);
      }
      this.#discard(address);
    }
  }

  #discard(address: Address): void {
    const log = this.#log;
    const wasDeleted = log.hasFlag(address, deleted);
    const before = log.liveBytes;
    if (log.valueLength(address) >= 0) this.#live--;
    log.discard(address);
    if (wasDeleted) this.#deletedBytes -= before - log.liveBytes;
  }
}
