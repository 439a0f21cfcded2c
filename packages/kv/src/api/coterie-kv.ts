import type { DecodedKey, DecodedValue, KeyEncoding, ValueEncoding } from './encoding/encoding.js';
import type { ExtendedKv } from './extended-kv.js';
import type { GetOptions } from './kv.js';
import type { WatchEvent } from './watch/watch.js';

/** Options of `history`. `timeoutMs` applies to each page, so the time in the caller's loop does not count. */
export interface KeyHistoryOptions extends GetOptions {
  /** The maximum number of events. Default: all. */
  limit?: number | undefined;
}

/** A peer, client or store, or a view of one. Releases add methods to this type, so do not implement it. */
export interface CoterieKv<K = string, V = string> extends ExtendedKv<K, V> {
  /**
   * Iterates over a key's retained puts and deletions, newest first, from `revision` or the current revision. It ends
   * where the history is compacted, even if that happens during the iteration.
   *
   * @throws CoterieError as `get`; ERR_FEATURE_LEVEL if a client's member runs release 0.3.0 or older
   */
  history(key: K, opts?: KeyHistoryOptions): AsyncGenerator<WatchEvent<K, V>, void>;

  /** Returns a view that adds `prefix` to keys. */
  namespace(prefix: K): CoterieKv<K, V>;
  /** Returns a view of the same keys with another encoding. */
  withEncoding<T>(encoding: { value: 'json'; key?: undefined }): CoterieKv<K, T>;
  withEncoding<
    const EK extends KeyEncoding | undefined = undefined,
    const EV extends ValueEncoding | undefined = undefined,
  >(encoding: {
    key?: EK;
    value?: EV;
  }): CoterieKv<DecodedKey<EK, K>, DecodedValue<EV, V>>;
}
