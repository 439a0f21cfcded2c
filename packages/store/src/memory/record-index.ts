import type { BinaryKey } from '@coterie/kv/commands';
import { none, type Address, type RecordLog } from './record-log.js';

/** A power of two. */
const firstSlots = 16;
/** The longest search. Keys that find no free slot within it go to a Map, so chosen collisions cannot slow a lookup. */
const probesMax = 32;
/** A key's share of the table when that is a quarter full, as it is after growing. */
const keyBytes = 32;
/** The hash of a free slot. */
const free = 0;

/** FNV-1a, then a mix that spreads the high bits over the low ones. Never `free`. */
export function hashOf(key: BinaryKey): number {
  let hash = 0x811c9dc5 | 0;
  for (let at = 0; at < key.length; at++) hash = Math.imul(hash ^ key.charCodeAt(at), 0x01000193);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85ebca6b);
  return (hash ^ (hash >>> 13)) | 0x8000_0000;
}

/**
 * Finds a key's entry in a {@link RecordLog}: a hash table with linear probing.
 *
 * A slot is a hash and an address, so a lookup reads one slot and the entry that matches, and growing reads no entry.
 */
export class RecordIndex {
  readonly #log: RecordLog;
  /** Two numbers per slot. Positions in it are even. */
  #slots = new Int32Array(2 * firstSlots);
  #used = 0;
  readonly #overflow = new Map<BinaryKey, Address>();
  /** The last search, because a change looks its key up before it replaces it. */
  #lastKey: BinaryKey | undefined;
  #lastHash = 0;
  #lastPosition = -1;

  constructor(log: RecordLog) {
    this.#log = log;
  }

  get size(): number {
    return this.#used + this.#overflow.size;
  }

  /** The estimated memory of the keys' slots. */
  get bytes(): number {
    return this.size * keyBytes;
  }

  /** @returns `none` for an unknown key */
  get(key: BinaryKey): Address {
    const at = this.#find(key);
    if (at >= 0) return this.#slots[at + 1]!;
    return this.#overflow.size === 0 ? none : (this.#overflow.get(key) ?? none);
  }

  set(key: BinaryKey, address: Address): void {
    const at = this.#find(key);
    if (at >= 0) {
      this.#slots[at + 1] = address;
    } else if (this.#overflow.size > 0 && this.#overflow.has(key)) {
      this.#overflow.set(key, address);
    } else {
      this.#lastKey = undefined;
      if (4 * this.#used >= this.#slots.length) this.#grow();
      this.#place(this.#lastHash, address);
    }
  }

  delete(key: BinaryKey): void {
    let hole = this.#find(key);
    this.#lastKey = undefined;
    if (hole < 0) {
      this.#overflow.delete(key);
      return;
    }
    const slots = this.#slots;
    const mask = slots.length - 1;
    // A search ends at a free slot, so later slots move back into the hole unless their search starts after it.
    for (let gap = 2; gap < 2 * probesMax; gap += 2) {
      const at = (hole + gap) & mask;
      const hash = slots[at]!;
      if (hash === free) break;
      if (((at - (hash << 1)) & mask) < gap) continue;
      slots[hole] = hash;
      slots[hole + 1] = slots[at + 1]!;
      hole = at;
      gap = 0;
    }
    slots[hole] = free;
    this.#used--;
  }

  /** @returns the position of the key's slot, or -1 */
  #find(key: BinaryKey): number {
    if (key === this.#lastKey) return this.#lastPosition;
    const hash = hashOf(key);
    const slots = this.#slots;
    const mask = slots.length - 1;
    this.#lastKey = key;
    this.#lastHash = hash;
    for (let probe = 0; probe < probesMax; probe++) {
      const at = ((hash + probe) << 1) & mask;
      if (slots[at] === free) break;
      if (slots[at] === hash && this.#log.hasKey(slots[at + 1]!, key)) return (this.#lastPosition = at);
    }
    return (this.#lastPosition = -1);
  }

  #place(hash: number, address: Address): void {
    const slots = this.#slots;
    const mask = slots.length - 1;
    for (let probe = 0; probe < probesMax; probe++) {
      const at = ((hash + probe) << 1) & mask;
      if (slots[at] !== free) continue;
      slots[at] = hash;
      slots[at + 1] = address;
      this.#used++;
      return;
    }
    this.#overflow.set(this.#log.key(address), address);
  }

  #grow(): void {
    const old = this.#slots;
    this.#slots = new Int32Array(2 * old.length);
    this.#used = 0;
    for (let at = 0; at < old.length; at += 2) if (old[at] !== free) this.#place(old[at]!, old[at + 1]!);
  }
}
