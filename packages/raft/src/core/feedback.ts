// What a leader does with its members' responses and the driver's reports. A response may be late, repeated or out of
// order. That is safe because only an acknowledgement moves `match`, and only `match` counts toward a commit. All else
// moves `next`, where a wrong value costs a rejection.
import { countPromise } from './lease.js';
import type { RaftLog } from './log.js';
import { probing, type Member } from './member.js';
import type { Index, Message, NodeId } from './messages.js';
import { maybeFinishReadRound } from './read-index.js';
import { advanceCommit, canAppendTo, fill, offer, shipEntries } from './replication.js';
import type { CoreState } from './state.js';
import { traceOwnAppend } from './trace.js';
import { maybeHandOver } from './transfer.js';

type AppendResponse = Message & { readonly type: 'appendResponse' };
type HeartbeatResponse = Message & { readonly type: 'heartbeatResponse' };

/** Handles a response of the leader's term. Even an outdated one shows that the member is alive. */
export function onResponse(s: CoreState, member: Member, response: AppendResponse | HeartbeatResponse): void {
  member.active = true;
  if (response.type === 'heartbeatResponse') {
    recoverFromLoss(s, member);
    member.priority = response.priority ?? 0;
    confirmPosition(s, member, response);
  } else if (response.reject) {
    backUp(s, member, response);
  } else {
    moveAhead(s, member, response.index);
  }
}

function moveAhead(s: CoreState, member: Member, index: Index): void {
  const { log } = s;
  const { state } = member.flow;
  // A probe asks where the logs meet, so "still at match" answers it. In the other states that is a duplicate.
  const lowestUseful = state === 'probe' ? member.match : member.match + 1;
  // A member that acknowledges more than this log holds has a different log, and must not count.
  if (index < lowestUseful || index > log.lastIndex) return;
  member.recordMatch(index);
  // Once the log can continue from match, it does not matter whether the snapshot brought the member there.
  if (state === 'probe' || (state === 'snapshot' && index >= log.startIndex)) s.members.startPipeline(member);
  // A member that was paused during an earlier commit would otherwise learn of it only with the next heartbeat.
  if (!advanceCommit(s) && member.announcedCommit < Math.min(log.commit, member.next - 1)) offer(s, member, 'forced');
  fill(s, member);
  maybeHandOver(s, member);
}

/**
 * Retries from an earlier entry (Raft §5.3), once for each failure.
 *
 * Example: match is 4, and of the appends after 4, 6 and 8 the first is lost. The rejection of 6 starts a probe after
 * 4. That of 8 does not answer this probe, and is ignored. If it comes only when match has reached 8, it is disproved.
 */
function backUp(s: CoreState, member: Member, rejection: AppendResponse): void {
  const { match, next, flow } = member;
  const answersProbe = flow.state === 'probe' && rejection.index === next - 1;
  // A member that rejects what it has acknowledged has lost it. Probing again would loop at network speed.
  if (rejection.index <= match || !(answersProbe || flow.state === 'replicate')) return;
  const prevIndex = answersProbe ? Math.max(match, hintedMatch(s.log, rejection)) : match;
  member.restart(probing({ paused: false }), prevIndex + 1);
  offer(s, member, 'forced');
}

/** Where the logs may still match. It is below the rejected index whatever the hint says, so probing ends. */
function hintedMatch(log: RaftLog, { index, rejectHint = 0, logTerm = 0 }: AppendResponse): Index {
  return Math.min(index - 1, logTerm > 0 ? log.lastPossibleMatch(rejectHint, logTerm).index : rejectHint);
}

/**
 * Appends have no timeout. Instead, a lagging member that answers a heartbeat gets one more, empty if its window is
 * full. It acknowledges that append if only responses were lost, and rejects it if entries were.
 */
function recoverFromLoss(s: CoreState, member: Member): void {
  const { state, paused } = member.flow;
  if (s.config.slowLinks === true && state === 'probe' && paused && canAppendTo(s, member)) {
    // The probe's entries may still be in transit, and a copy for each heartbeat would congest the link.
    shipEntries(s, member, []);
    return;
  }
  member.setPaused(false);
  if (state === 'probe' || member.match < s.log.lastIndex) offer(s, member, 'forced');
}

/** A position that was never issued must not count: it would confirm reads that have not begun (thesis §6.4). */
function confirmPosition(s: CoreState, member: Member, { context, promiseMs }: HeartbeatResponse): void {
  if (context <= member.readAck || context > s.reads.position) return;
  member.readAck = context;
  countPromise(s, member, promiseMs);
  maybeFinishReadRound(s);
}

/** Counts the leader's own entries once they are durable. */
export function selfAppendDurable(s: CoreState): void {
  const self = ledMember(s, s.id);
  const { index } = s.durability;
  if (self === undefined || index <= self.match) return;
  // The specification counts entries from before this term from the start.
  if (index >= s.termStart) traceOwnAppend(s, 'Receive', index);
  self.recordMatch(index);
  advanceCommit(s);
}

/** Stops a pipeline that has lost an append, because the member would reject all later ones. */
export function onUnreachable(s: CoreState, id: NodeId): void {
  const member = ledMember(s, id);
  if (id !== s.id && member?.flow.state === 'replicate') member.restart(probing({ paused: false }));
}

/**
 * A snapshot that has arrived is not installed yet, so it moves `next` but not `match`. The pause gives the member time
 * to acknowledge it, and keeps a failed one from being retried before the member responds again.
 */
export function onSnapshotEnded(s: CoreState, id: NodeId, arrived: boolean): void {
  const member = ledMember(s, id);
  if (member?.flow.state !== 'snapshot') return;
  const prevIndex = arrived ? Math.max(member.match, member.flow.index) : member.match;
  member.restart(probing({ paused: true }), prevIndex + 1);
}

/** A report may arrive after the leadership or the membership has ended. */
function ledMember(s: CoreState, id: NodeId): Member | undefined {
  return s.role === 'leader' ? s.members.get(id) : undefined;
}
