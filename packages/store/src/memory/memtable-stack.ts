import type { Memtable, Version } from './memtable.js';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { KeyedRecord } from '../types.js';

/** The revision that selects the newest version. */
export const newest = Number.POSITIVE_INFINITY;

/**
 * The active memtable, and below it the frozen one while a checkpoint is running. A version in either hides all
 * versions below it, including the one on disk.
 */
export class MemtableStack {
  constructor(
    readonly active: Memtable,
    readonly frozen: Memtable | undefined,
  ) {}

  get bytes(): number {
    return this.active.bytes + (this.frozen?.bytes ?? 0);
  }

  find(key: BinaryKey): Version | undefined {
    return this.active.get(key) ?? this.frozen?.get(key);
  }

  at(key: BinaryKey, revision: number): Version | undefined {
    return this.active.at(key, revision) ?? this.frozen?.at(key, revision);
  }

  /** Applies the memtables at a revision to records from disk: replaces changed ones and skips deleted ones. */
  *visible(stored: Iterable<KeyedRecord>, revision: number): Generator<KeyedRecord, void> {
    for (const entry of stored) {
      const version = this.at(entry.key, revision);
      if (version === undefined) yield entry;
      else if (version.record !== undefined) yield { key: entry.key, record: version.record };
    }
  }

  /**
   * The live records of a range that were created in memory, in order. A key that was deleted and created again may be
   * on disk too. Neither memtable may change during the iteration.
   */
  *created(range: KeyRange, reverse: boolean, revision: number): Generator<KeyedRecord, void> {
    const upper = this.active.created(range.start, range.end, reverse);
    const lower = this.frozen?.created(range.start, range.end, reverse);
    for (const key of lower === undefined ? upper : mergeOrdered(upper, lower, reverse)) {
      const record = this.at(key, revision)?.record;
      if (record !== undefined) yield { key, record };
    }
  }
}

const keyOf = (item: BinaryKey | KeyedRecord): BinaryKey => (typeof item === 'string' ? item : item.key);

/** Merges two ordered sequences of keys or records. If a key is in both, the item of the first is taken. */
export function* mergeOrdered<T extends BinaryKey | KeyedRecord>(
  one: Iterator<T, void>,
  other: Iterator<T, void>,
  reverse: boolean,
): Generator<T, void> {
  let a = one.next().value;
  let b = other.next().value;
  while (a !== undefined && b !== undefined) {
    if (keyOf(a) === keyOf(b)) {
      b = other.next().value;
    } else if (keyOf(a) < keyOf(b) !== reverse) {
      yield a;
      a = one.next().value;
    } else {
      yield b;
      b = other.next().value;
    }
  }
  for (; a !== undefined; a = one.next().value) yield a;
  for (; b !== undefined; b = other.next().value) yield b;
}
