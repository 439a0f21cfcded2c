import type { OpenStoreOptions } from '@coterie/mvcc';

/**
 * An application's declaration files expand a private alias, instead of importing `@coterie/mvcc`.
 *
 * @inline
 */
type StoreLimits = WithFields<NonNullable<OpenStoreOptions['limits']>>;

/**
 * Selects the member of a union that names the limits, and drops the plain record.
 *
 * @inline
 */
type WithFields<T> = T extends unknown ? (Required<T> extends { readonly keyBytes: number } ? T : never) : never;

/** The `limits` of a peer. Their type has no name, so that an application's declaration files need not import one. */
export interface PeerLimitsOption {
  /** Each limit is a positive integer. Unknown names are refused. See `docs/reference/limits.md`. */
  limits?:
    | Readonly<Record<string, number | undefined>>
    | (StoreLimits & {
        /** The maximum number of linearizable reads that wait for the leader. Default 100,000. */
        readonly reads?: number;
        /** The time to receive each 64 MiB of a snapshot, and again to catch up after it. Default 600,000. */
        readonly snapshotTransferMs?: number;
        /** The number of log entries that are retained before the checkpoint, for slow members. Default 5,000. */
        readonly trailingEntries?: number;
        /** The maximum total size of the `trailingEntries`. Default 16 MiB. */
        readonly trailingBytes?: number;
        /** The size of the log that a leader keeps in memory for slow members. Default 4 MiB. */
        readonly logMemoryBytes?: number;
        /** The size of the log that is retained for members that are down or catching up. Default 256 MiB. */
        readonly heldLogBytes?: number;
        /** Writes wait while a member lags by more than this, plus what it stores in one second. Default: no limit. */
        readonly lagBytes?: number;
        /** The time in which a joining member must make progress. The leader's value counts. Default 60,000. */
        readonly joinTimeoutMs?: number;
        /** The approximate time in which the scrub verifies all stored data. Default 86,400,000 (one day). */
        readonly scrubPeriodMs?: number;
        /** The maximum read rate of the scrub. Default 8 MiB. */
        readonly scrubBytesPerSecond?: number;
      })
    | undefined;
}
