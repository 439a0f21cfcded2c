import { selfVoteDurable } from './election.js';
import { selfAppendDurable } from './feedback.js';
import type { Entry, Message, NodeId } from './messages.js';
import { beginReadRound, maybeFinishReadRound, readRoundDue } from './read-index.js';
import type { AppendBatch, HardState, ReadState, Ready } from './ready.js';
import { sendHeartbeats } from './replication.js';
import { snapshotDurable } from './snapshots.js';
import type { CoreState } from './state.js';
import { trace } from './trace.js';

type Mutable<T> = { -readonly [K in keyof T]: T[K] };

const noMessages: readonly Message[] = Object.freeze([]);
const noReads: readonly ReadState[] = Object.freeze([]);
const noMembers: readonly NodeId[] = Object.freeze([]);
const noEntries: readonly Entry[] = Object.freeze([]);

function softChanged(s: CoreState): boolean {
  const reported = s.outbox.reportedSoft;
  return reported.leader !== s.leader || reported.role !== s.role || reported.term !== s.term;
}

function voteChanged(s: CoreState): boolean {
  const reported = s.outbox.reportedHardState;
  return reported.term !== s.term || reported.vote !== s.vote;
}

function hardStateChanged(s: CoreState): boolean {
  return voteChanged(s) || s.outbox.reportedHardState.commit !== s.log.commit;
}

function canApplyMore(s: CoreState): boolean {
  return s.log.handed < s.log.commit && !s.outbox.snapshotPending;
}

/** Whether `drain` would return anything. */
export function hasEffects(s: CoreState): boolean {
  const { outbox, log } = s;
  return (
    outbox.send.length > 0 ||
    outbox.after.length > 0 ||
    outbox.reads.length > 0 ||
    outbox.snapshotsTo.length > 0 ||
    outbox.fetches.length > 0 ||
    outbox.position > 0 ||
    outbox.snapshot !== undefined ||
    log.staged <= log.lastIndex ||
    canApplyMore(s) ||
    hardStateChanged(s) ||
    softChanged(s) ||
    readRoundDue(s)
  );
}

/** Removes and returns all pending effects. */
export function drain(s: CoreState): Ready {
  if (readRoundDue(s)) {
    sendHeartbeats(s, beginReadRound(s));
    // A leader that is its own quorum needs no responses.
    maybeFinishReadRound(s);
  }
  const { outbox } = s;
  trace(s, 'Ready');
  const append = takeBatch(s);
  queueAfterSync(s, append);
  const ready: Mutable<Ready> = {
    send: outbox.send.length === 0 ? noMessages : outbox.send,
    committed: takeCommitted(s),
    reads: outbox.reads.length === 0 ? noReads : outbox.reads,
    snapshotsTo: outbox.snapshotsTo.length === 0 ? noMembers : outbox.snapshotsTo,
  };
  if (outbox.send.length > 0) outbox.send = [];
  if (outbox.reads.length > 0) outbox.reads = [];
  if (outbox.snapshotsTo.length > 0) outbox.snapshotsTo = [];
  if (outbox.fetches.length > 0) {
    ready.fetches = outbox.fetches;
    outbox.fetches = [];
  }
  if (outbox.position > 0) {
    ready.position = outbox.position;
    outbox.position = 0;
  }
  if (append !== undefined) ready.append = append;
  if (softChanged(s)) {
    outbox.reportedSoft = { leader: s.leader, role: s.role, term: s.term };
    ready.soft = outbox.reportedSoft;
  }
  return ready;
}

/**
 * Puts all pending writes in one batch. Term and vote are never written after the entries that depend on them, and a
 * commit index never without its entries (openraft's io_ordering.md shows a reordering that loses a committed entry).
 */
function takeBatch(s: CoreState): AppendBatch | undefined {
  const { outbox, log, durability } = s;
  const first = log.staged;
  const last = log.lastIndex;
  const entries = first <= last ? log.page(first, last, Number.POSITIVE_INFINITY) : noEntries;
  const snapshot = outbox.snapshot;
  const changed = hardStateChanged(s);
  if (entries.length === 0 && snapshot === undefined && !changed) return undefined;
  const mustSync = entries.length > 0 || snapshot !== undefined || voteChanged(s) || commitsConfChange(s);
  const seq = durability.nextSeq();
  const batch: Mutable<AppendBatch> = { seq, entries, mustSync };
  if (changed) {
    const hardState: HardState = { term: s.term, vote: s.vote, commit: log.commit };
    outbox.reportedHardState = hardState;
    batch.hardState = hardState;
  }
  if (snapshot !== undefined) batch.snapshot = snapshot;
  durability.push({
    seq,
    first,
    last: entries.length > 0 ? last : 0,
    term: s.term,
    vote: s.vote,
    mustSync,
    snapshot,
    after: [],
  });
  outbox.snapshot = undefined;
  log.staged = last + 1;
  return batch;
}

/**
 * A commit index can be recovered from a quorum, so it normally needs no sync. But a member that forgets that a change
 * is committed may need votes from members that the change removed, which may be gone by then.
 */
function commitsConfChange({ log, outbox }: CoreState): boolean {
  return log.hasChange(outbox.reportedHardState.commit, log.commit);
}

/** Queues messages that depend on the disk behind the last pending sync. Without one, they are sent immediately. */
function queueAfterSync(s: CoreState, append: AppendBatch | undefined): void {
  const { outbox, durability } = s;
  if (outbox.after.length === 0) return;
  const sync = append?.mustSync === true ? durability.last() : durability.lastSync();
  const queue = sync === undefined ? outbox.send : sync.after;
  for (const message of outbox.after) queue.push(message);
  outbox.after = [];
}

function takeCommitted(s: CoreState): readonly Entry[] {
  if (!canApplyMore(s)) return noEntries;
  return s.log.handOut(s.config.maxCommittedBytes);
}

/**
 * Handles the completion of all batches up to `seq`: sends the waiting messages and counts the local vote and entries.
 */
export function onDurable(s: CoreState, seq: number): void {
  const { durability, outbox } = s;
  for (let batch = durability.finish(seq); batch !== undefined; batch = durability.finish(seq)) {
    for (const message of batch.after) outbox.send.push(message);
    if (batch.snapshot !== undefined) snapshotDurable(s, batch.snapshot);
  }
  selfVoteDurable(s);
  selfAppendDurable(s);
}
