import type { DecodedKey, DecodedValue, KeyEncoding, ValueEncoding } from './encoding/encoding.js';
import type { Entry } from './entry.js';
import type { GetOptions, Kv } from './kv.js';
import type { CallOptions } from './options/call-options.js';

/** Options of `expire`. */
export interface ExpireOptions extends CallOptions {
  /** The new time to live in ms, at least 100. `Infinity` removes the key's expiry. */
  ttlMs: number;
}

/**
 * A {@link Kv} with `getMany`, `ttl` and `expire`. Every peer, client, store and view is one. `Kv` itself lacks these
 * methods, so that an application's own implementations of it stay valid.
 */
export interface ExtendedKv<K = string, V = string> extends Kv<K, V> {
  /**
   * Reads several keys at one revision. The result has the order of `keys`, with `undefined` for a missing key.
   *
   * @throws CoterieError ERR_TOO_LARGE beyond `limits.rangeEntries` keys or `limits.rangeBytes`
   */
  getMany(keys: readonly K[], opts?: GetOptions): Promise<(Entry<K, V> | undefined)[]>;

  /**
   * Returns the time until a key or its lease expires, in ms: `Infinity` if it has no expiry, `undefined` if the key
   * does not exist, and 0 if it is about to be deleted. The read is linearizable.
   */
  ttl(key: K, opts?: CallOptions): Promise<number | undefined>;

  /**
   * Gives a key a new time to live and keeps its value. This is a put: it creates a revision, notifies watches, and
   * detaches the key from its lease. It never undoes a concurrent write or delete.
   *
   * @returns false if the key does not exist
   * @throws CoterieError ERR_CONFLICT if other processes changed the value during each attempt
   */
  expire(key: K, opts: ExpireOptions): Promise<boolean>;

  /** See {@link Kv.namespace}. */
  namespace(prefix: K): ExtendedKv<K, V>;
  /** See {@link Kv.withEncoding}. */
  withEncoding<T>(encoding: { value: 'json'; key?: undefined }): ExtendedKv<K, T>;
  withEncoding<
    const EK extends KeyEncoding | undefined = undefined,
    const EV extends ValueEncoding | undefined = undefined,
  >(encoding: {
    key?: EK;
    value?: EV;
  }): ExtendedKv<DecodedKey<EK, K>, DecodedValue<EV, V>>;
}
