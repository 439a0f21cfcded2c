import type { Entry, Index } from './messages.js';
import type { Member } from './member.js';
import { canAppendTo, fill, shipEntries, shipSnapshot } from './replication.js';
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
  for (const member of s.members.all) {
    if (member.fetching !== from) continue;
    member.fetching = 0;
    if (member.next === from && !member.flow.paused) serve(s, member, matching);
    fill(s, member);
  }
}

function serve(s: CoreState, member: Member, entries: readonly Entry[]): void {
  // Compacted meanwhile: the next append turns into a snapshot.
  if (!canAppendTo(s, member)) return;
  if (entries.length > 0) shipEntries(s, member, entries);
  else if (member.active) shipSnapshot(s, member);
  // An inactive member gets no snapshot. Pause until it answers a heartbeat, because another read would fail too.
  else member.setPaused(true);
}
