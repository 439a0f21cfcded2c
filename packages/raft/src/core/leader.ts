import { countPromise } from './lease.js';
import type { Message, NodeId } from './messages.js';
import { transferToPreferred, preferredSuccessor } from './preference.js';
import type { Progress } from './progress.js';
import { heartbeatContext, maybeFinishReadRound } from './read-index.js';
import { maybeProposeLeave } from './proposals.js';
import { repeatProbe, sendAppend } from './replication.js';
import { becomeFollower } from './roles.js';
import type { CoreState } from './state.js';
import { tickTransfer } from './transfer.js';

type HeartbeatResponse = Message & { readonly type: 'heartbeatResponse' };

/** Checks the quorum once per election timeout, aborts an overdue transfer and sends heartbeats. */
export function tickLeader(s: CoreState): void {
  s.heartbeatElapsed++;
  tickTransfer(s);
  s.electionElapsed++;
  if (s.electionElapsed >= s.config.electionTicks) {
    s.electionElapsed = 0;
    // Before the quorum check, which resets `recentActive`.
    const preferred = preferredSuccessor(s);
    if (s.config.checkQuorum && !checkQuorum(s)) return;
    // A transfer may have blocked it earlier.
    maybeProposeLeave(s);
    if (preferred !== 0) transferToPreferred(s, preferred);
  }
  if (s.heartbeatElapsed >= s.config.heartbeatTicks) {
    s.heartbeatElapsed = 0;
    broadcastHeartbeat(s, heartbeatContext(s));
  }
}

/**
 * A leader without an active quorum steps down. Otherwise its heartbeats, through a member that still reaches both
 * sides, could keep a majority from electing another leader (openraft #2080).
 *
 * @returns whether it still leads
 */
function checkQuorum(s: CoreState): boolean {
  if (!s.members.quorumActive()) {
    becomeFollower(s, s.term, 0);
    return false;
  }
  for (const progress of s.members.all) if (progress.id !== s.id) progress.recentActive = false;
  return true;
}

/** @param context the position of a read round, or 0 */
export function broadcastHeartbeat(s: CoreState, context: number): void {
  for (const progress of s.members.all) {
    if (progress.id === s.id) continue;
    // The member's entries after `match` may not be ours.
    const commit = Math.min(progress.match, s.log.commit);
    s.send({ type: 'heartbeat', group: s.config.group, from: s.id, to: progress.id, term: s.term, commit, context });
    progress.sentHeartbeat(commit);
  }
}

export function onHeartbeatResponse(s: CoreState, progress: Progress, message: HeartbeatResponse): void {
  progress.recentActive = true;
  if (!repeatProbe(s, progress)) {
    progress.resume();
    // It lags, or appends were lost. Even with a full window, the response to an empty append restarts replication.
    if (progress.match < s.log.lastIndex || progress.state === 'probe') sendAppend(s, progress, true);
  }
  progress.priority = message.priority ?? 0;
  // A position that this leader has not issued proves nothing.
  if (message.context > progress.readAck && message.context <= s.reads.position) {
    progress.readAck = message.context;
    countPromise(s, progress, message.promiseMs);
    maybeFinishReadRound(s);
  }
}

/** Messages in flight may be lost, so probe for the member's position. */
export function reportUnreachable(s: CoreState, id: NodeId): void {
  const progress = s.role === 'leader' ? s.members.get(id) : undefined;
  if (progress?.state === 'replicate' && id !== s.id) progress.becomeProbe();
}

/** Ends a snapshot transfer. Whatever the outcome, nothing is sent until the member responds. */
export function reportSnapshot(s: CoreState, id: NodeId, ok: boolean): void {
  const progress = s.role === 'leader' ? s.members.get(id) : undefined;
  if (progress?.state !== 'snapshot') return;
  // The snapshot never arrived, so do not probe from its index.
  if (!ok) progress.pendingSnapshot = 0;
  progress.becomeProbe();
  progress.pause();
}
