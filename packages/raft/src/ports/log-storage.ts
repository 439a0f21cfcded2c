import type { LogFront } from '../core/log-on-disk.js';
import type { ConfState, Entry, Index, Term } from '../core/messages.js';
import type { AppendBatch, HardState } from '../core/ready.js';

/** The durable state that a log storage loaded from disk. */
export interface LoadedLog {
  /**
   * The last hard state written, or (0, 0, 0) for a new log. `commit` may lag behind a previously reported value,
   * because a commit index change alone is not synced. It is never before `start` or after the last entry.
   */
  readonly hardState: HardState;
  /** The position just before the log's first entry: that of a snapshot mark, or (0, 0). */
  readonly start: { readonly index: Index; readonly term: Term };
  /** The configuration of the latest snapshot mark, if there is one. */
  readonly conf?: ConfState;
  /** All durable entries after `start`, or after `front` if it is set, without gaps. */
  readonly entries: readonly Entry[];
  /**
   * The part of the log before `entries` that was not loaded into memory. Allowed only if the storage implements
   * `read`, and the state machine has applied this part and the first of `entries`.
   */
  readonly front?: LogFront;
}

/**
 * The durable log: one ordered stream of entries, hard states and snapshot marks.
 *
 * An implementation must guarantee:
 *
 * - Batches become durable in order, and several may share one sync. A crash may leave a prefix of a batch's entries.
 *   An acknowledged batch, and everything before it, survives any crash.
 * - `done` is called once per batch, in order, on the driver's thread, and never from inside `append`. It is called
 *   only once the batch is durable or, if `mustSync` is false, written to the stream.
 * - An entry replaces the entry at its index and all later ones. A snapshot mark replaces the whole log, and precedes
 *   the entries of its batch.
 * - After the first error, every later batch fails (fail-stop). A failed fsync is never retried, because the page may
 *   be marked clean although it was lost: https://wiki.postgresql.org/wiki/Fsync_Errors.
 *
 * The driver calls `load` once, then `append` and `release` in any order, all from one thread. It does not wait for
 * earlier batches. The storage needs no limit on pending data, because the core limits uncommitted and in-flight bytes.
 */
export interface LogStorage {
  /** Reads the durable log once, before the first append. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  load(): LoadedLog;
  /**
   * Queues a batch without blocking. Disk errors go to `done` and are never thrown. The entries and their bytes are
   * never modified afterwards, so they need not be copied.
   */
  append(batch: AppendBatch, done: (error?: Error) => void): void;
  /**
   * Allows the storage to discard entries up to and including `through`, which is durable. It may do so later, or keep
   * more. Later entries must be kept. Idempotent.
   */
  release(through: { readonly index: Index; readonly term: Term }): void;
  /**
   * Reads consecutive durable entries, starting at the given index and term. Returns at least one entry, and otherwise
   * at most `maxBytes` of data.
   *
   * `done` is called once, on the driver's thread, and never from inside `read`. It gets no entries if they were
   * released, or an error if they cannot be read. A read error does not stop the storage.
   *
   * A new leader may have replaced the entries after the first one, so the caller compares their terms.
   *
   * Without this method, the driver keeps the whole log in memory.
   */
  read?(
    from: { readonly index: Index; readonly term: Term },
    maxBytes: number,
    done: (error: Error | undefined, entries: readonly Entry[]) => void,
  ): void;
  /** The number of syncs so far. It shows how well batches are grouped. */
  readonly syncCount: number;
  /** Writes the pending batches, calls their `done`, then closes. Later batches fail. Idempotent. */
  close(): Promise<void>;
}
