import type { CallOptions, Closable } from '../options/call-options.js';

/** One channel by its name, the channels whose names start with a prefix, or all channels of a view. */
export type ChannelSelection<K = string> = K | { readonly prefix: K } | { readonly all: true };

/** What a listener of `subscribe` receives. */
export interface ChannelMessage<K = string, V = string> {
  readonly channel: K;
  readonly value: V;
  /**
   * Covers every write and read that the publishing handle had finished. A message can overtake a write, so pass it as
   * `minRevision` to a serializable read. It means nothing across a restore.
   */
  readonly revision: number;
}

/** A report that messages may be missing. It can be a false alarm. */
export interface ChannelGap {
  /** False when a break is detected. True when delivery from a member has resumed: reload your state each time. */
  readonly resumed: boolean;
}

/** Options of `subscribe`. `timeoutMs` limits only its start. `signal` also ends the subscription later. */
export interface ChannelOptions extends CallOptions {
  /** Called when messages may be missing. Without it, a gap logs a warning. */
  onGap?: ((gap: ChannelGap) => unknown) | undefined;
}

/** What `subscribe` returns. Releases may add members to this type, so do not implement it. */
export interface ChannelSubscription extends Closable {
  /** Aborts when the subscription has ended for good. Its reason is a `CoterieError` with the cause. */
  readonly signal: AbortSignal;
}

/** One result of `subscribers`. */
export interface ChannelCount<K = string> {
  readonly channel: K;
  /** The peers, clients and stores that subscribe to exactly this name. Each counts once. */
  readonly count: number;
}
