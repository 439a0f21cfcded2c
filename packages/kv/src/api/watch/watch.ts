import type { Consistency } from '../../engine/engine.js';
import type { Closable, EndlessOptions } from '../options/call-options.js';
import type { Entry } from '../entry.js';

/** Why a key was deleted. */
export type DeleteReason = 'deleted' | 'expired' | 'revoked';

/** A change to one key. For a delete, the entry has the key, and its `modRevision` is the revision of the delete. */
export type WatchEvent<K = string, V = string> =
  | { readonly type: 'put'; readonly entry: Entry<K, V>; readonly prev?: Entry<K, V> }
  | {
      readonly type: 'delete';
      readonly entry: { readonly key: K; readonly modRevision: number };
      readonly prev?: Entry<K, V>;
      readonly reason: DeleteReason;
    };

/**
 * All matching changes of one revision, which is never split. Without `initial` and `progress`, every batch has the
 * kind `'change'`. A watch can be resumed from any batch with `fromRevision: revision + 1`. So an `'initial'` batch,
 * which is only a part of the state, has the revision 0.
 */
export type WatchBatch<K = string, V = string> =
  | { readonly kind: 'change' | 'initial'; readonly revision: number; readonly events: readonly WatchEvent<K, V>[] }
  | { readonly kind: 'synced' | 'progress'; readonly revision: number; readonly events: readonly [] };

/** Options of `watch`. */
export interface WatchOptions extends EndlessOptions {
  /**
   * The first revision to deliver, which may be in the past. 0 is treated as 1. By default, only new changes are
   * delivered. Fails with `ERR_COMPACTED` if the revision was compacted. Cannot be combined with `initial`.
   */
  fromRevision?: number | undefined;
  /** Includes the previous entry in each event. Default false. */
  prev?: boolean | undefined;
  /** Delivers only events of this type. */
  only?: 'put' | 'delete' | undefined;
  /**
   * Starts with the existing keys at one revision, in `'initial'` batches. An empty `'synced'` batch follows, then
   * every later change.
   */
  initial?: boolean | undefined;
  /**
   * How current the `initial` state is, as for `get`. By default it has every write that was acknowledged before the
   * call, so the watch waits for a quorum. With `'serializable'`, it is the member's own copy.
   */
  consistency?: Consistency | undefined;
  /**
   * Delivers an empty `'progress'` batch periodically and after a compaction, so `revision` advances while no watched
   * key changes.
   */
  progress?: boolean | undefined;
  /**
   * What happens when a slow consumer overflows the buffer: catch up from the store (`'resume'`, the default), or fail
   * with `ERR_WATCH_OVERFLOW` (`'error'`).
   */
  overflow?: 'resume' | 'error' | undefined;
}

/**
 * A stream of changes for one consumer. It starts when `watch` is called, not at the first `next()`.
 *
 * It ends normally when its signal aborts, on `close()`, when a `for await` loop exits, and when the local peer, client
 * or store closes.
 *
 * Iteration can throw `ERR_COMPACTED`, `ERR_WATCH_OVERFLOW` or `ERR_DECODING`. It throws `ERR_OVERLOADED` if the
 * `initial` state is read so slowly that the memory holding it must be reclaimed.
 */
export interface Watch<K = string, V = string> extends AsyncIterableIterator<WatchBatch<K, V>>, Closable {
  /** Resolves once the watch is established: every change after this revision is delivered. Awaiting it is optional. */
  readonly ready: Promise<{ readonly revision: number }>;
  /**
   * The revision up to which all changes were delivered. Resume with `fromRevision: revision + 1`.
   *
   * It is 0 until the `initial` state is complete. After `ERR_DECODING`, it is the revision that failed to decode, so a
   * resumed watch skips that revision.
   */
  readonly revision: number;
}
