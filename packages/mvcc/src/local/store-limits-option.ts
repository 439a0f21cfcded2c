/**
 * The index signature checks that a limit is `number | undefined`, so the fields only supply names and documentation.
 * With `exactOptionalPropertyTypes`, a narrower type would reject valid programs: `number` rejects
 * `{ watches: undefined }`, and `number | undefined` rejects `connect({ limits: options.limits })`.
 *
 * @inline
 */
// eslint-disable-next-line @typescript-eslint/no-explicit-any -- the index signature checks the values
type Limit = any;

/** The `limits` of a store. Their type has no name, so that an application's declaration files need not import one. */
export interface StoreLimitsOption {
  /** Each limit is a positive integer. Unknown names are refused. See `docs/reference/limits.md`. */
  readonly limits?:
    | (Readonly<Record<string, number | undefined>> & {
        /** The maximum size of a key. Default 4 KiB. It can only be lowered. */
        readonly keyBytes?: Limit;
        /** The maximum size of a value. Default 1,008 KiB. It can only be lowered. */
        readonly valueBytes?: Limit;
        /** The maximum size of a write or transaction. Default 1,020 KiB. It can only be lowered. */
        readonly commandBytes?: Limit;
        /** The maximum number of compares, and of operations per branch. Default 128. It can only be lowered. */
        readonly txnOps?: Limit;
        /** The maximum depth of nested transactions. Default 8. It can only be lowered. */
        readonly txnDepth?: Limit;
        /** The number of unanswered writes at which further writes wait. Default 4,096. It can only be lowered. */
        readonly openOperations?: Limit;
        /** The total size of unanswered writes at which further writes wait. Default 64 MiB. */
        readonly openBytes?: Limit;
        /** The maximum number of waiting writes. Default 1,000,000. */
        readonly waitingWrites?: Limit;
        /** The maximum total size of the keys and values of waiting writes. Default 512 MiB. */
        readonly waitingBytes?: Limit;
        /** The maximum number of keys in a `range` without `limit`. Default 10,000. */
        readonly rangeEntries?: Limit;
        /** The maximum size of a `range` result. Default 64 MiB. */
        readonly rangeBytes?: Limit;
        /** The maximum number of open watches. Default 100,000. */
        readonly watches?: Limit;
        /** The maximum number of keys and ranges per watch. Default 128. */
        readonly watchRanges?: Limit;
        /** The size of each watch's buffer for a slow consumer. Default 4 MiB. */
        readonly watchBytes?: Limit;
        /** The number of watch delivery steps per event-loop iteration. Default 256. */
        readonly watchSteps?: Limit;
        /** A `progress` watch receives the revision after this many revisions without an event. Default 1,000. */
        readonly progressRevisions?: Limit;
        /** The maximum number of reads that wait for `minRevision`. Default 10,000. */
        readonly revisionWaiters?: Limit;
        /** The maximum number of idle `iterate` calls that pin a revision in memory. Default 1,000. */
        readonly iterators?: Limit;
        /** The default `maxAttempts` of `update`. Default 32. */
        readonly updateAttempts?: Limit;
        /** The minimum number of revisions that automatic compaction keeps. Default 100,000. */
        readonly historyRevisions?: Limit;
        /** The minimum history that automatic compaction keeps, in log time. Default 300,000. */
        readonly historyMs?: Limit;
        /** The maximum size of the history files. It overrides both minimums. Default 256 MiB. */
        readonly historyBytes?: Limit;
        /** The size of changes that triggers a checkpoint. Default: an eighth of `memoryBytes`, at most 64 MiB. */
        readonly checkpointBytes?: Limit;
        /** The maximum size of a log entry. One command always fits. Default 1 MiB. */
        readonly entryBytes?: Limit;
        /** The maximum number of commands per log entry. Default 128 for a peer, and 1,024 for `openStore`. */
        readonly entryCommands?: Limit;
        /** The total size of commands queued for the log at which further writes wait. Default 16 MiB. */
        readonly queueBytes?: Limit;
      })
    | undefined;
}
