import { dataBytes } from './log.js';
import type { Entry, Index, Message } from './messages.js';
import type { Progress } from './progress.js';
import type { CoreState } from './state.js';
import { trace, traceOwn, traceOwnAppend } from './trace.js';

type AppendResponse = Message & { readonly type: 'appendResponse' };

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

export function broadcastAppend(s: CoreState): void {
  for (const progress of s.members.all) if (progress.id !== s.id) sendAppend(s, progress, true);
}

/**
 * Sends the next entries to a member, as far as flow control allows.
 *
 * @param evenEmpty whether to send an append without entries, to carry the commit index or to probe
 * @returns whether something was sent
 */
export function sendAppend(s: CoreState, progress: Progress, evenEmpty: boolean): boolean {
  if (progress.paused) return false;
  if (s.log.termAt(progress.next - 1) === undefined) return sendSnapshot(s, progress);
  const entries = nextEntries(s, progress);
  if (entries.length === 0 && !evenEmpty) return false;
  sendEntries(s, progress, entries);
  return true;
}

/**
 * Repeats an unanswered probe without its entries. On a slow link or disk, each heartbeat would add a copy of them.
 *
 * @returns whether it did
 */
export function repeatProbe(s: CoreState, progress: Progress): boolean {
  if (s.config.slowLinks !== true || progress.state !== 'probe' || !progress.paused) return false;
  if (s.log.termAt(progress.next - 1) === undefined) return false;
  sendEntries(s, progress, noEntries);
  return true;
}

/** The entries that may be sent now. Entries that are only on disk are requested, and sent once they are read. */
function nextEntries(s: CoreState, progress: Progress): readonly Entry[] {
  // A full window allows only an empty append. If everything in flight is lost, its response restarts replication.
  if (progress.state === 'replicate' && progress.inflights.full) return noEntries;
  if (progress.next > s.log.lastEvicted) return s.log.sharedPage(progress.next, s.config.maxAppendBytes);
  if (progress.fetching !== progress.next) {
    progress.fetching = progress.next;
    s.outbox.fetch({ index: progress.next, term: s.log.termAt(progress.next)! });
  }
  return noEntries;
}

/** `entries` must start at `progress.next`. */
export function sendEntries(s: CoreState, progress: Progress, entries: readonly Entry[]): void {
  sendAppendMessage(s, progress, entries);
  progress.sent(entries.length, dataBytes(entries), s.log.commit);
}

function sendAppendMessage(s: CoreState, progress: Progress, entries: readonly Entry[]): void {
  const prevIndex = progress.next - 1;
  s.send({
    type: 'append',
    group: s.config.group,
    from: s.id,
    to: progress.id,
    term: s.term,
    prevIndex,
    prevTerm: s.log.termAt(prevIndex)!,
    commit: s.log.commit,
    entries,
  });
}

/** Requests a snapshot, because the entry before `next` is compacted or unreadable. An inactive member gets none. */
export function sendSnapshot(s: CoreState, progress: Progress): boolean {
  if (!progress.recentActive) return false;
  progress.becomeSnapshot(s.log.applied);
  s.outbox.snapshotsTo.push(progress.id);
  // The member rejects this append, but learns how far behind it is. The snapshot may take a minute to arrive.
  if (s.config.tellsOfSnapshots === true) sendAppendMessage(s, progress, noEntries);
  return true;
}

/**
 * Moves the commit index to the highest index that a quorum holds durably, if that entry is of the leader's own term.
 *
 * An entry of an older term is never committed by counting copies (Raft §5.4.2): with terms 1 2 on a leader of term 4
 * and 1 3 elsewhere, index 2 of term 2 could be on a majority and still be overwritten. It commits with the first entry
 * of our term. From `termStart` on, every entry of a leader's log is of its own term.
 *
 * @returns whether the commit index moved
 */
export function maybeCommit(s: CoreState): boolean {
  const index = s.members.quorumIndex();
  if (index <= s.log.commit || index < s.termStart || index > s.log.lastIndex) return false;
  s.log.commitTo(index);
  trace(s, 'Commit');
  return true;
}

/** Counts the leader's own entries once they are durable. */
export function selfAppendDurable(s: CoreState): void {
  if (s.role !== 'leader') return;
  const self = s.members.get(s.id);
  const { index } = s.durability;
  // The specification counts entries from before this term from the start.
  if (self !== undefined && index > self.match && index >= s.termStart) traceOwnAppend(s, 'Receive', index);
  if (self?.maybeUpdate(index) === true && maybeCommit(s)) broadcastAppend(s);
}

/** @returns whether the member made progress */
export function onAppendResponse(s: CoreState, progress: Progress, message: AppendResponse): boolean {
  progress.recentActive = true;
  if (!message.reject) return onAppended(s, progress, message.index);
  onRejected(s, progress, message);
  return false;
}

/**
 * Handles a log mismatch. The member's hint is the last point where the logs may match, and our entries with a term
 * above the hinted one cannot match either.
 *
 * Example: our terms are 1 1 1 5 5 5 5, the member's 1 1 1 2 2 2. A probe at index 7 (term 5) is rejected with hint
 * index 6, term 2. We skip all of term 5 and probe at index 3, which matches. Without hints, that takes one round trip
 * per entry.
 */
function onRejected(s: CoreState, progress: Progress, message: AppendResponse): void {
  if (progress.state === 'snapshot') return;
  const hinted = message.rejectHint ?? 0;
  const logTerm = message.logTerm ?? 0;
  const hint = logTerm > 0 ? s.log.findConflict(Math.min(hinted, s.log.lastIndex), logTerm).index : hinted;
  if (!progress.maybeDecrease(message.index, hint)) return;
  if (progress.state === 'replicate') progress.becomeProbe();
  sendAppend(s, progress, true);
}

function onAppended(s: CoreState, progress: Progress, index: Index): boolean {
  // A peer that acknowledges more than our log holds has a different log under our term, and must not count.
  if (index > s.log.lastIndex) return false;
  const advanced = progress.maybeUpdate(index);
  // A response without progress still ends a probe, or a caught-up member would stay in that state.
  if (!advanced && !(progress.match === index && progress.state === 'probe')) return false;
  if (progress.state === 'probe') {
    progress.becomeReplicate();
  } else if (progress.state === 'snapshot') {
    // Replication resumes once the log reaches the member, whichever snapshot got it there (etcd raft #110).
    if (progress.match + 1 >= s.log.firstIndex) progress.becomeReplicate();
  } else {
    progress.inflights.freeUpTo(index);
  }
  if (maybeCommit(s)) broadcastAppend(s);
  else if (progress.canBumpCommit(s.log.commit)) sendAppend(s, progress, true);
  // The window may have room for several messages now.
  while (sendAppend(s, progress, false));
  return true;
}
