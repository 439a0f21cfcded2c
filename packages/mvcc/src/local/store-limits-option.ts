// With `exactOptionalPropertyTypes`, fields of the type `number | undefined` would reject
// `connect({ limits: options.limits })`. So they are numbers, and the plain record accepts `{ watches: undefined }`.

/** The `limits` of a store. Their type has no name, so that an application's declaration files need not import one. */
export interface StoreLimitsOption {
  /** Each limit is a positive integer. Unknown names are refused. See `docs/reference/limits.md`. */
  readonly limits?:
    | Readonly<Record<string, number | undefined>>
    | (Readonly<Record<string, number | undefined>> & {
        /** The maximum size of a key. Default 4 KiB. It can only be lowered. */
        readonly keyBytes?: number;
        /** The maximum size of a value. Default 1,008 KiB. It can only be lowered. */
        readonly valueBytes?: number;
        /** The maximum size of a write or transaction. Default 1,020 KiB. It can only be lowered. */
        readonly commandBytes?: number;
        /** The maximum number of compares, and of operations per branch. Default 128. It can only be lowered. */
        readonly txnOps?: number;
        /** The maximum depth of nested transactions. Default 8. It can only be lowered. */
        readonly txnDepth?: number;
        /** The number of unanswered writes at which further writes wait. Default 4,096. It can only be lowered. */
        readonly openOperations?: number;
        /** The total size of unanswered writes at which further writes wait. Default 64 MiB. */
        readonly openBytes?: number;
        /** The maximum number of waiting writes. Default 1,000,000. */
        readonly waitingWrites?: number;
        /** The maximum total size of the keys and values of waiting writes. Default 512 MiB. */
        readonly waitingBytes?: number;
        /** The maximum number of keys in a `range` without `limit`. Default 10,000. */
        readonly rangeEntries?: number;
        /** The maximum size of a `range` result. Default 64 MiB. */
        readonly rangeBytes?: number;
        /** The maximum number of open watches. Default 100,000. */
        readonly watches?: number;
        /** The maximum number of keys and ranges per watch. Default 128. */
        readonly watchRanges?: number;
        /** The size of each watch's buffer for a slow consumer. Default 4 MiB. */
        readonly watchBytes?: number;
        /** The number of watch delivery steps per event-loop iteration. Default 256. */
        readonly watchSteps?: number;
        /** A `progress` watch receives the revision after this many revisions without an event. Default 1,000. */
        readonly progressRevisions?: number;
        /** The maximum number of reads that wait for `minRevision`. Default 10,000. */
        readonly revisionWaiters?: number;
        /** The maximum number of idle `iterate` calls that pin a revision in memory. Default 1,000. */
        readonly iterators?: number;
        /** The default `maxAttempts` of `update`. Default 32. */
        readonly updateAttempts?: number;
        /** The minimum number of revisions that automatic compaction keeps. Default 100,000. */
        readonly historyRevisions?: number;
        /** The minimum history that automatic compaction keeps, in log time. Default 300,000. */
        readonly historyMs?: number;
        /** The maximum size of the history files. It overrides both minimums. Default 256 MiB. */
        readonly historyBytes?: number;
        /** The size of changes that triggers a checkpoint. Default: an eighth of `memoryBytes`, at most 64 MiB. */
        readonly checkpointBytes?: number;
        /** The maximum size of a log entry. One command always fits. Default 1 MiB. */
        readonly entryBytes?: number;
        /** The maximum number of commands per log entry. Default 128. */
        readonly entryCommands?: number;
        /** The total size of commands queued for the log at which further writes wait. Default 16 MiB. */
        readonly queueBytes?: number;
      })
    | undefined;
}
