import type { BinaryKey } from '@coterie/kv/commands';
import type { KeyRecord } from '../types.js';

/** What the cache knows of a key. */
export interface CacheEntry {
  readonly key: BinaryKey;
  record: KeyRecord | undefined;
  /** The generation that it belongs to, by its number. */
  generation: number;
  /** Written or loaded since a sweep last passed it. */
  fresh: boolean;
}

/** Entries that came into the cache, or were asked for again, at about the same time. */
export class Generation {
  /** Bytes of entries that came into it. */
  bytes = 0;
  /** Among them entries that have moved on or left the cache since: an entry says whose it is. */
  readonly #entries: CacheEntry[] = [];
  #taken = 0;
  /** Entries before this place are still to be swept. */
  #unswept = 0;

  constructor(readonly number: number) {}

  add(entry: CacheEntry): void {
    entry.generation = this.number;
    this.#entries.push(entry);
  }

  /** About the oldest entry, which may not be its own any more; undefined when none is left. */
  take(): CacheEntry | undefined {
    return this.#taken < this.#entries.length ? this.#entries[this.#taken++] : undefined;
  }

  beginSweep(): void {
    this.#unswept = this.#entries.length;
  }

  /**
   * Shows the next entry to `visit`, and forgets it unless it is still its own. A sweep goes from the end to the front,
   * so the last entry, which fills the gap, is never one that it has yet to see.
   *
   * @returns false when the sweep is over
   */
  sweepOne(visit: (entry: CacheEntry) => void): boolean {
    if (this.#unswept <= this.#taken) return false;
    const entry = this.#entries[--this.#unswept]!;
    if (entry.generation === this.number) visit(entry);
    if (entry.generation !== this.number) {
      this.#entries[this.#unswept] = this.#entries.at(-1)!;
      this.#entries.pop();
    }
    return true;
  }
}
