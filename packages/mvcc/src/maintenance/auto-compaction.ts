/** How much history a leader keeps before it asks the cluster to let go of it. */
export interface HistoryLimits {
  /** Default 100,000 revisions. */
  readonly revisions: number;
  /** Default five minutes of log time. */
  readonly ms: number;
  /** Bytes of files on the leader's disk beyond which the other two do not count; default 256 MiB. */
  readonly bytes: number;
}

/** How much is kept unless told. */
export const defaultHistoryLimits: HistoryLimits = { revisions: 100_000, ms: 300_000, bytes: 256 << 20 };

/** Reads the history limits from the `limits` option of a store or peer. */
export function historyLimitsOf(limits: Readonly<Record<string, number | undefined>>): HistoryLimits {
  const { revisions, ms, bytes } = defaultHistoryLimits;
  const { historyRevisions = revisions, historyMs = ms, historyBytes = bytes } = limits;
  return { revisions: historyRevisions, ms: historyMs, bytes: historyBytes };
}

/** The part of the state that compaction depends on. */
export interface History {
  readonly revision: number;
  readonly compactRevision: number;
  /**
   * The newest revision that was there at this log time, as far as is known; 0 where none is. Left out: nothing is
   * known to be old.
   */
  revisionAt?(logTimeMs: number): number;
}

/**
 * Chooses compact revisions: everything older than both bounds may go, and whatever is beyond the bytes must. It is
 * only proposed, and from what one member's files take, because the files of no two members are cut alike; the compact
 * revision itself is replicated state that moves by a log entry.
 *
 * @param must compaction to here is needed to stay within the bytes; 0: none is
 * @returns the revision to compact to, when it is worth an entry
 */
export function compactionDue(
  { ms, revisions }: HistoryLimits,
  history: History,
  logTimeMs: number,
  must: number,
): number | undefined {
  const { revision, compactRevision } = history;
  // A file at a time, so that these stay rare too.
  if (must > compactRevision) return must;
  // In steps of a tenth, so that compactions stay rare.
  const least = compactRevision + revisions / 10;
  if (revision - revisions <= least) return undefined;
  const target = Math.min(history.revisionAt?.(logTimeMs - ms) ?? 0, revision - revisions);
  return target > least ? target : undefined;
}
