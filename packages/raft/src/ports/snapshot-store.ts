import type { SnapshotMeta } from '../core/messages.js';

/** A point-in-time snapshot. It can be read at any offset, so a transfer can resume. */
export interface SnapshotSource {
  /** The size in bytes, equal to `size` in the snapshot's metadata. Constant while the source is open. */
  readonly size: number;
  /**
   * Reads `length` bytes at `offset`, or fewer at the end. The next call may reuse the returned buffer. Calls must not
   * overlap.
   *
   * @throws CoterieError ERR_CORRUPT, ERR_STORAGE, ERR_CLOSED
   */
  read(offset: number, length: number): Promise<Uint8Array>;
  /** Releases the resources that the snapshot pinned. Idempotent. */
  close(): Promise<void>;
}

/**
 * The destination of a received snapshot. The sender resumes at `offset`.
 *
 * A transport makes one `write` call at a time, then calls either `commit` or `abort`, exactly once. After `abort`, the
 * receiver decides whether to keep the partial data for the next transfer of the same snapshot.
 */
export interface SnapshotSink {
  /** The number of bytes of this snapshot that were already received. Fixed when the sink is created. */
  readonly offset: number;
  /**
   * Appends the next bytes. The caller may reuse `chunk` once the promise settles.
   *
   * @throws CoterieError ERR_STORAGE
   */
  write(chunk: Uint8Array): Promise<void>;
  /**
   * Verifies the complete snapshot and makes it durable, without installing it. Rejects if bytes are missing, extra or
   * damaged. A rejected snapshot is never installed, and the next transfer starts at offset 0.
   *
   * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
   */
  commit(): Promise<void>;
  /** Ends the transfer without a snapshot. Idempotent, and never called after `commit`. */
  abort(): Promise<void>;
}

/**
 * Provides the state machine's snapshots for sending, and stores a received one.
 *
 * It belongs to the same node's {@link StateMachine}, and one object may implement both. The driver opens one source
 * per receiving member, and one sink at a time.
 *
 * The driver installs a received snapshot in this order: the sink's `commit` makes the data durable, the snapshot mark
 * becomes durable in the log, `installSnapshot` runs, and applying resumes. A crash between two steps leaves either the
 * old state with its log, or the new state. After a crash between the mark and the install, the store must open with
 * the *new* state, because the log now starts after it (etcd issue 10219 shows the opposite order).
 */
export interface SnapshotStore {
  /**
   * Opens a point-in-time snapshot for a member that lags too far behind. Later applies do not change it. The log must
   * still continue from its index, which is between the last checkpoint and the last applied entry.
   *
   * @throws CoterieError ERR_STORAGE if there is nothing to send yet; the driver keeps probing and retries
   */
  openSnapshot(): Promise<{ readonly meta: SnapshotMeta; readonly source: SnapshotSource }>;
  /**
   * Opens a sink for an incoming snapshot, while the current state keeps applying entries. If part of the same snapshot
   * (index, term and size) was kept from an earlier transfer, the sink resumes after it.
   *
   * @throws CoterieError ERR_STORAGE
   */
  receiveSnapshot(meta: SnapshotMeta): Promise<SnapshotSink>;
  /**
   * Replaces the state with the committed snapshot, synchronously and atomically. On return, the state machine's
   * `applied()`, `cluster()` and `logTimeMs()` reflect the snapshot, and the next apply sees none of the old state.
   * Called once per committed snapshot, between applies. Throwing stops the node.
   */
  installSnapshot(meta: SnapshotMeta): void;
}
