import type { Entry, Index } from './messages.js';
import type { Progress } from './progress.js';
import { sendAppend, sendEntries, sendSnapshot } from './replication.js';
import type { CoreState } from './state.js';

/**
 * Sends entries read from disk to the members that need them, and requests the next page, so that reading overlaps with
 * their writes. If a page is unreadable or no longer matches the log, they get a snapshot.
 *
 * Example: a member needs entries from 900 on. During the read, another leader takes over and is deposed. The page is
 * still valid, because entries that are only on disk are committed.
 */
export function onFetched(s: CoreState, from: Index, entries: readonly Entry[]): void {
  if (s.role !== 'leader') return;
  const matching = s.log.matchingPrefix(from, entries);
  for (const progress of s.members.all) {
    if (progress.fetching !== from) continue;
    progress.fetching = 0;
    if (progress.next === from && !progress.paused) serve(s, progress, matching);
    while (sendAppend(s, progress, false));
  }
}

function serve(s: CoreState, progress: Progress, entries: readonly Entry[]): void {
  // Compacted meanwhile: the next append turns into a snapshot.
  if (s.log.termAt(progress.next - 1) === undefined) return;
  if (entries.length > 0) sendEntries(s, progress, entries);
  // An inactive member gets no snapshot. Pause until it answers a heartbeat, because another read would fail too.
  else if (!sendSnapshot(s, progress)) progress.pause();
}
