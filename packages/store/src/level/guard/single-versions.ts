import type { LevelReader } from '../files/level-numbers.js';
import { TableCheck } from '../files/table-check.js';
import type { TableFile } from './table-file.js';
import { keySuffixBytes } from './table-map.js';

/**
 * Reads a whole table through the thread pool, because most of it may not be in the page cache.
 *
 * @returns whether it is intact, and has only one version of each key. Never rejects
 */
export async function hasSingleVersions(table: TableFile, signal: AbortSignal): Promise<boolean> {
  const keys = new KeySequence();
  const live = { digits: String(table.number), bytes: table.bytes };
  const check = new TableCheck(table.path, live, (entries) => keys.read(entries));
  try {
    while (!keys.repeats && !signal.aborted) {
      const at = await check.next();
      if (at === undefined) break;
      if (at === table.bytes) return !keys.repeats;
    }
  } catch {
    // Gets go on verifying the blocks that they depend on, and report any damage there.
  }
  return false;
}

/** Compares each key of a table with the one before it (LevelDB's table/block_builder.cc). */
class KeySequence {
  repeats = false;
  #key = new Uint8Array(256);
  /** Of the previous key, without its suffix. */
  #length = -1;

  read(entries: LevelReader): void {
    const { bytes } = entries;
    while (!entries.done) {
      const shared = entries.uint();
      const end = shared + entries.uint();
      const valueBytes = entries.uint();
      if (end > this.#key.length) this.#grow(end);
      const key = this.#key;
      const length = end - keySuffixBytes;
      let same = length === this.#length;
      for (let at = shared; at < end; at++) {
        const byte = bytes[entries.at++]!;
        if (at < length && key[at] !== byte) same = false;
        key[at] = byte;
      }
      this.repeats ||= same;
      this.#length = length;
      entries.at += valueBytes;
    }
  }

  #grow(bytes: number): void {
    const key = new Uint8Array(2 * bytes);
    key.set(this.#key);
    this.#key = key;
  }
}
