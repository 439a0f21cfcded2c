/** A power of two. */
const parts = 8;

/**
 * A map that is sharded by the last characters of its keys.
 *
 * A growing Map rehashes all entries in one call, which took 8 ms at 65,000 entries. Shards rehash separately. Keys
 * with the same ending share a shard, which is no worse than a Map.
 */
export class ShardedMap<V> {
  readonly #parts: readonly Map<string, V>[] = Array.from({ length: parts }, () => new Map<string, V>());

  get(key: string): V | undefined {
    return this.#part(key).get(key);
  }

  set(key: string, value: V): void {
    this.#part(key).set(key, value);
  }

  delete(key: string): boolean {
    return this.#part(key).delete(key);
  }

  /** For a key shorter than two characters `charCodeAt` returns NaN, which counts as 0. */
  #part(key: string): Map<string, V> {
    const { length } = key;
    return this.#parts[(key.charCodeAt(length - 1) ^ key.charCodeAt(length - 2)) & (parts - 1)]!;
  }
}
