import type {
  ChannelCount,
  ChannelMessage,
  ChannelOptions,
  ChannelSelection,
  ChannelSubscription,
} from './channels/channel.js';
import type { DecodedKey, DecodedValue, KeyEncoding, ValueEncoding } from './encoding/encoding.js';
import type { ExtendedKv } from './extended-kv.js';
import type { GetOptions } from './kv.js';
import type { CallOptions } from './options/call-options.js';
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

  /**
   * Sends a message to the current subscribers of a channel, at most once. It stores nothing, and needs no quorum.
   * Resolves when this handle's member has accepted the message. Names follow the rules of keys.
   *
   * @throws CoterieError ERR_INVALID_ARGUMENT, ERR_PERMISSION; ERR_TOO_LARGE above 16 MiB; ERR_OVERLOADED if 64 MiB are
   *   unsent; ERR_NO_LEADER, with the outcome `unknown` if a connection was lost; ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED;
   *   ERR_FEATURE_LEVEL if a client's member runs release 0.8.0 or older
   * @experimental
   */
  publish(channel: K, value: V, opts?: CallOptions): Promise<void>;

  /**
   * Calls `listener` for each message, in the order of its publisher. Once this has resolved, each message that is
   * published arrives, or `onGap` is called. The listener is not awaited, and its errors are logged.
   *
   * @throws CoterieError as `publish`; ERR_OVERLOADED beyond 65,536 subscriptions
   * @experimental
   */
  subscribe(
    channel: ChannelSelection<K>,
    listener: (message: ChannelMessage<K, V>) => unknown,
    opts?: ChannelOptions,
  ): Promise<ChannelSubscription>;

  /**
   * Counts the subscribers of each selected channel on the reachable members, sorted by name. It omits channels without
   * any, and does not count subscriptions to a prefix.
   *
   * @throws CoterieError as `publish`; ERR_TOO_LARGE beyond `rangeEntries` channels
   * @experimental
   */
  subscribers(channel: ChannelSelection<K>, opts?: CallOptions): Promise<ChannelCount<K>[]>;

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
