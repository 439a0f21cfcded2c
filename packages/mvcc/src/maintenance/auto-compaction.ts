/** How much history a leader keeps before it proposes a compaction. */
export interface HistoryLimits {
  /** Default 100,000 revisions. */
  readonly revisions: number;
  /** Default five minutes of log time. */
  readonly ms: number;
  /** The size of the leader's history files above which the other two limits are ignored. Default 256 MiB. */
  readonly bytes: number;
}

/** The default history limits. */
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
  /** The newest known revision at this log time, or 0. Without this method, no revision counts as old. */
  revisionAt?(logTimeMs: number): number;
}

/**
 * Chooses the compact revision. History beyond both the age and the revision limit may be compacted, and history beyond
 * the byte limit must be.
 *
 * Members split their files differently, so the leader's files decide. The result is only a proposal: the compact
 * revision is replicated state and changes by a log entry.
 *
 * @param must the revision that the byte limit requires, or 0
 * @returns the revision to compact to, if that is worth an entry
 */
export function compactionDue(
  { ms, revisions }: HistoryLimits,
  history: History,
  logTimeMs: number,
  must: number,
): number | undefined {
  const { revision, compactRevision } = history;
  // `must` advances a whole file at a time, so these compactions are rare too.
  if (must > compactRevision) return must;
  // Steps of a tenth of the limit keep compactions rare.
  const least = compactRevision + revisions / 10;
  if (revision - revisions <= least) return undefined;
  const target = Math.min(history.revisionAt?.(logTimeMs - ms) ?? 0, revision - revisions);
  return target > least ? target : undefined;
}
