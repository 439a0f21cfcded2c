import type { Entry, Index } from './messages.js';
import type { Progress } from './progress.js';
import { sendAppend, sendEntries, sendSnapshot } from './replication.js';
import type { CoreState } from './state.js';

/**
 * What was read from the disk for members that lack it goes to them, and what follows it is asked for: so the disk is
 * read while they still write. A page that is not what the log says now, or that cannot be read, helps nobody: they get
 * a snapshot.
 *
 * Worked case: a member asks from entry 900 on, and while the disk is read another leader takes over, is deposed, and
 * the log goes on. The page is still what it was: what only the disk holds is committed.
 */
export function onFetched(s: CoreState, from: Index, entries: readonly Entry[]): void {
  if (s.role !== 'leader') return;
  const sound = s.log.soundPart(from, entries);
  for (const progress of s.members.all) {
    if (progress.fetching !== from) continue;
    progress.fetching = 0;
    if (progress.next === from && !progress.paused) serve(s, progress, sound);
    while (sendAppend(s, progress, false));
  }
}

function serve(s: CoreState, progress: Progress, entries: readonly Entry[]): void {
  // Released meanwhile: it gets the snapshot as it is sent the next append.
  if (s.log.termAt(progress.next - 1) === undefined) return;
  if (entries.length > 0) sendEntries(s, progress, entries);
  // A silent member gets no snapshot. Nothing more is read for it until it answers a heartbeat: it would fail again.
  else if (!sendSnapshot(s, progress)) progress.pause();
}
