import type { BinaryKey } from '@coterie/kv/commands';
import { type OrderedKey, sampledBytes } from '../ordered/ordered-store.js';
import { storedKey } from './stored-keys.js';

/** A tombstone slows every scan that passes it, so removing one is worth rewriting this much, however small it is. */
const tombstoneBytes = 2 * 1024;

/** Samples the keys that were deleted since the last checkpoint, one for every `sampledBytes` of garbage. */
export class DeletedSample {
  readonly #keys: OrderedKey[] = [];
  /** The first delete is sampled, so that those of many short-lived processes add up. */
  #bytes = sampledBytes - 1;

  add(key: BinaryKey, valueBytes: number): void {
    this.#bytes += tombstoneBytes + key.length + valueBytes;
    for (; this.#bytes >= sampledBytes; this.#bytes -= sampledBytes) this.#keys.push(storedKey(key));
  }

  take(): readonly OrderedKey[] {
    return this.#keys.splice(0);
  }
}
