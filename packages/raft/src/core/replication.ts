import { dataBytes } from './log.js';
import type { Entry, Index } from './messages.js';
import type { Member } from './member.js';
import type { CoreState } from './state.js';
import { trace, traceOwn } from './trace.js';

/** A forced offer sends an append even without entries, for its commit index or for the response to it. */
type OfferKind = 'forced' | 'unforced';

const noEntries: readonly Entry[] = Object.freeze([]);

/**
 * Appends entries of the leader's term. They can be replicated immediately, and the local copy counts toward the quorum
 * once it is durable.
 *
 * @returns the index of the first entry
 */
export function appendOwn(s: CoreState, kind: Entry['kind'], data: readonly Uint8Array[]): Index {
  const first = s.log.lastIndex + 1;
  const { term } = s;
  const entries = data.map((bytes, i): Entry => ({ term, index: first + i, kind, data: bytes }));
  s.uncommittedBytes += dataBytes(entries);
  s.log.append(entries);
  traceOwn(s, entries);
  return first;
}

/** Sends a member the next thing that it needs, if it can take it now. */
export function offer(s: CoreState, member: Member, kind: OfferKind): void {
  if (member.flow.paused) return;
  if (canAppendTo(s, member)) {
    const entries = gatherEntries(s, member);
    if (entries.length > 0 || kind === 'forced') shipEntries(s, member, entries);
  } else if (member.active) {
    // A snapshot is too expensive to send to a member that may be down.
    shipSnapshot(s, member);
  }
}

export function offerToAll(s: CoreState, kind: OfferKind): void {
  for (const member of s.members.all) if (member.id !== s.id) offer(s, member, kind);
}

/** Sends a member all that it can take now. An offer that does not move `next` has sent nothing, or has paused it. */
export function fill(s: CoreState, member: Member): void {
  let from: Index;
  do {
    from = member.next;
    offer(s, member, 'unforced');
  } while (member.next > from);
}

/** An append needs the term of the entry before it, for the consistency check (Raft §5.3). */
export function canAppendTo(s: CoreState, member: Member): boolean {
  return s.log.termAt(member.next - 1) !== undefined;
}

/** The entries that can be sent now. Those that are only on disk are requested, and sent by `onFetched`. */
function gatherEntries({ log, config, outbox }: CoreState, member: Member): readonly Entry[] {
  const { flow, next } = member;
  if (flow.state === 'replicate' && flow.window.full) return noEntries;
  if (next > log.lastEvicted) return log.sharedPage(next, config.maxAppendBytes);
  if (member.fetching !== next) outbox.fetch({ index: next, term: log.termAt(next)! });
  member.fetching = next;
  return noEntries;
}

/** Sends entries from `next` on. They are recorded afterwards, because that moves `next`. */
export function shipEntries(s: CoreState, member: Member, entries: readonly Entry[]): void {
  sendAppendMessage(s, member, entries);
  member.recordAppend(entries, s.log.commit);
}

/** Asks the driver to send a snapshot in place of entries that are gone (Raft §7). */
export function shipSnapshot(s: CoreState, member: Member): void {
  s.outbox.snapshotsTo.push(member.id);
  member.recordSnapshot(s.log.applied);
  if (s.config.tellsOfSnapshots === true) sendAppendMessage(s, member, noEntries);
}

function sendAppendMessage(s: CoreState, member: Member, entries: readonly Entry[]): void {
  const prevIndex = member.next - 1;
  s.send({
    type: 'append',
    group: s.config.group,
    from: s.id,
    to: member.id,
    term: s.term,
    prevIndex,
    prevTerm: s.log.termAt(prevIndex)!,
    commit: s.log.commit,
    entries,
  });
}

/**
 * A heartbeat has no consistency check, so it commits only what is known to match. With commit 7 and match 5, the
 * member's entries 6 and 7 may still be those of a deposed leader.
 */
export function sendHeartbeats(s: CoreState, context: number): void {
  for (const member of s.members.all) {
    if (member.id === s.id) continue;
    const commit = Math.min(s.log.commit, member.match);
    member.announcedCommit = commit;
    s.send({ type: 'heartbeat', group: s.config.group, from: s.id, to: member.id, term: s.term, commit, context });
  }
}

/**
 * Moves the commit index to the highest index that a quorum holds durably, if that entry is of the leader's own term.
 *
 * An entry of an older term is never committed by counting copies (Raft §5.4.2): with terms 1 2 on a leader of term 4
 * and 1 3 elsewhere, index 2 of term 2 could be on a majority and still be overwritten. It commits with the first entry
 * of our term. From `termStart` on, every entry of a leader's log is of its own term.
 *
 * @returns whether the commit index moved, and was therefore offered to all members
 */
export function advanceCommit(s: CoreState): boolean {
  const index = s.members.quorumIndex();
  if (index <= s.log.commit || index < s.termStart || index > s.log.lastIndex) return false;
  s.log.raiseCommit(index);
  trace(s, 'Commit');
  offerToAll(s, 'forced');
  return true;
}
