import type { OpenStoreOptions } from '@coterie/mvcc';

/**
 * An application's declaration files expand a private alias, instead of importing `@coterie/mvcc`.
 *
 * @inline
 */
type StoreLimits = NonNullable<OpenStoreOptions['limits']>;

/** @inline */
type Limit = StoreLimits['keyBytes'];

/** The `limits` of a peer. Their type has no name, so that an application's declaration files need not import one. */
export interface PeerLimitsOption {
  /** Each limit is a positive integer. Unknown names are refused. See `docs/reference/limits.md`. */
  limits?:
    | (StoreLimits & {
        /** The maximum number of linearizable reads that wait for the leader. Default 100,000. */
        readonly reads?: Limit;
        /** The time to receive each 64 MiB of a snapshot, and again to catch up after it. Default 600,000. */
        readonly snapshotTransferMs?: Limit;
        /** The number of log entries that are retained before the checkpoint, for slow members. Default 5,000. */
        readonly trailingEntries?: Limit;
        /** The maximum total size of the `trailingEntries`. Default 16 MiB. */
        readonly trailingBytes?: Limit;
        /** The size of the log that a leader keeps in memory for slow members. Default 4 MiB. */
        readonly logMemoryBytes?: Limit;
        /** The size of the log that is retained for members that are down or catching up. Default 256 MiB. */
        readonly heldLogBytes?: Limit;
        /** Writes wait while a member lags by more than this, plus what it stores in one second. Default: no limit. */
        readonly lagBytes?: Limit;
        /** The time in which a joining member must make progress. The leader's value counts. Default 60,000. */
        readonly joinTimeoutMs?: Limit;
        /** The approximate time in which the scrub verifies all stored data. Default 86,400,000 (one day). */
        readonly scrubPeriodMs?: Limit;
        /** The maximum read rate of the scrub. Default 8 MiB. */
        readonly scrubBytesPerSecond?: Limit;
      })
    | undefined;
}
