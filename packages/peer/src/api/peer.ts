import type { CoterieError } from '@coterie/errors';
import type { CallOptions, Kv, EndlessOptions } from '@coterie/kv';
import type { BackupOptions, BackupReport, ByteSink } from '@coterie/mvcc';
import type { PeerDiagnostics, PeerStatus, QuotaInfo } from './engine.js';
import type { PeerMetrics } from './metrics.js';
import type { Members } from '@coterie/session';

export type { Members };

/** Why a peer has stopped serving. */
export interface PeerClosed {
  readonly reason: 'closed' | 'left' | 'removed' | 'failed';
  readonly error?: CoterieError;
}

/**
 * Quotas on live bytes. Only the latest version of each key counts, not history or file overhead. Quotas are replicated
 * and survive restarts. A store-wide quota always exists, 2 GiB by default.
 *
 * A write that would exceed a quota rejects with `ERR_NO_SPACE` and is not applied. Deletes, compaction and writes that
 * add no bytes are always accepted. Other writes are accepted again as soon as there is space.
 */
export interface Quotas {
  /**
   * Sets the quota for the keys under `prefix`, or for the whole store. Existing keys are counted in the background. A
   * new quota is not enforced until then (`counting` in `list()`).
   *
   * @throws CoterieError ERR_TOO_MANY_OPS if 64 prefixes already have a quota; ERR_FEATURE_LEVEL if a member's build
   *   does not support quotas; ERR_INVALID_ARGUMENT; the errors of any write
   */
  set(quota: { readonly prefix?: string | undefined; readonly bytes: number }, opts?: CallOptions): Promise<void>;
  /** Removes a prefix's quota, or resets the store-wide quota to its default. */
  remove(quota: { readonly prefix?: string | undefined }, opts?: CallOptions): Promise<void>;
  /** Lists all quotas with their limits and usage, the store-wide quota first. */
  list(opts?: CallOptions): Promise<readonly QuotaInfo[]>;
}

/**
 * A cluster member that runs in this process, and its key-value store.
 *
 * An open peer keeps the process alive (see `unref`). It installs no signal handlers. A failure never throws from a
 * timer or emits an unhandled `'error'` event: it appears in `status()`, in `closed` and in the next call's error.
 */
export interface Peer extends Kv, AsyncDisposable {
  readonly name: string;
  /**
   * Resolves once a leader is known and this peer has applied everything committed before the call. A new member also
   * waits until it has its role, and has replaced any previous member of its name. There is no default timeout.
   *
   * @throws CoterieError ERR_NO_LEADER on timeout, with each peer's cause in `problems`, or immediately if the
   *   surviving members have lost their quorum; ERR_INVALID_ARGUMENT if the other peers have a different
   *   `cluster.peers`
   */
  ready(opts?: CallOptions): Promise<void>;
  /**
   * Resolves with the reason once this peer has stopped serving. Never rejects. After a failure or a removal, waits
   * reject with its `error`, but subscriptions and workers last until `close`.
   */
  readonly closed: Promise<PeerClosed>;
  /** Returns the current status synchronously. Indexes and the revision may be one heartbeat old. */
  status(): PeerStatus;
  /**
   * Yields the current status, then the latest one after each change. A slow consumer skips intermediate values. Ends
   * when `signal` aborts or the peer closes.
   */
  statusChanges(opts?: EndlessOptions): AsyncIterableIterator<PeerStatus>;
  /** Lists and changes the members of the cluster. */
  readonly members: Members;
  /**
   * Removes this member from the cluster, then closes. It gives up its vote, runs the `onClose` hooks while it still
   * serves, and is then removed. Its data directory cannot be used again.
   *
   * @throws CoterieError ERR_CONFLICT if the cluster would lose its quorum, and the other errors of `members.demote`;
   *   the peer then keeps running. If only the last step fails, the peer is closed and remains a learner. It
   *   may vote again if it is reopened.
   */
  leave(opts?: CallOptions): Promise<void>;
  /** Storage quotas for keys and values. */
  readonly quotas: Quotas;
  /**
   * Transfers leadership to the voter named by `to`, by default the most up-to-date one. Resolves once another member
   * leads. It works on any peer: a follower forwards the request to the leader.
   *
   * @throws CoterieError ERR_NO_LEADER if there is no leader or no member can take over; ERR_INVALID_ARGUMENT for an
   *   unknown name; ERR_TIMEOUT if no member took over in time
   */
  transferLeadership(opts?: CallOptions & { to?: string | undefined }): Promise<void>;
  /**
   * Writes a consistent online backup, at one revision, to a stream and ends the stream. It respects backpressure and
   * keeps one page in memory. On failure, the stream is destroyed.
   *
   * Restore it with `restoreBackup` or `restoreStore`. `docs/reference/file-formats.md` describes the format.
   *
   * @throws CoterieError ERR_STORAGE for a stream error; ERR_TIMEOUT, also if the stream accepts nothing for a minute;
   *   ERR_OVERLOADED if writes during the backup retain too much memory; ERR_ABORTED, ERR_CORRUPT, ERR_CLOSED
   */
  backup(to: ByteSink, opts?: BackupOptions): Promise<BackupReport>;
  /**
   * Returns the counters, gauges and histograms of this peer and of the recipes that run on it. It needs no quorum, and
   * works in every state. See `docs/operations/monitoring.md`.
   */
  metrics(opts?: CallOptions): Promise<PeerMetrics>;
  /** Returns internal metrics for tests, benchmarks and support, such as the state hash, syncs and pending writes. */
  diagnostics(opts?: CallOptions): Promise<PeerDiagnostics>;
  /**
   * Runs the `onClose` hooks, transfers leadership and stops the peer, which remains a member. Always resolves within
   * `closeTimeoutMs` and leaves nothing running. Idempotent.
   */
  close(): Promise<void>;
  /** Makes the open peer keep the process alive (the default). */
  ref(): this;
  /**
   * Lets the process exit while the peer is open, once no call is pending. Watches, `ready()` and lease renewals do not
   * count as pending calls.
   */
  unref(): this;
}

/** What monitoring needs: a peer, or the handle of a shared peer in any of its processes. */
export interface MonitoredPeer extends Pick<Peer, 'name' | 'ready' | 'metrics' | 'onClose'> {
  status(): PeerStatus | Promise<PeerStatus>;
}
