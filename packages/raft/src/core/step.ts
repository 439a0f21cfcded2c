import { invariant } from '@coterie/errors';
import { reportLaterTerm } from './answers.js';
import { campaign, startElection, isLostToTrace, isSticky, onVoteRequest, onVoteResponse } from './election.js';
import { onResponse } from './feedback.js';
import { forgetLeader, hearLeader, onAppend, onHeartbeat } from './follower.js';
import { onLeaderTick } from './leader-ticks.js';
import { isWellFormed } from './message-check.js';
import type { Message, NodeId } from './messages.js';
import { onPropose } from './proposals.js';
import { onReadIndex, onReadIndexResponse, tickForwardedReads } from './read-index.js';
import { changeRole } from './role-change.js';
import type { CoreState } from './state.js';
import { traceReceived } from './trace.js';
import { onTransferLeader } from './transfer.js';

export function step(s: CoreState, message: Message): void {
  if (message.to !== s.id || message.from === s.id || message.group !== s.config.group || !isWellFormed(message))
    return;
  switch (message.type) {
    // Forwarded requests are accepted from any term, and never change ours.
    case 'propose':
      onPropose(s, message);
      return;
    case 'readIndex':
      onReadIndex(s, message.from, message.context, message.term);
      return;
    case 'appendResponse':
    case 'heartbeatResponse':
    case 'voteResponse':
    case 'preVoteResponse':
      // A late response from a removed member must not change anything, not even the term.
      if (s.members.get(message.from) === undefined) return;
      break;
    default:
  }
  if (s.trace !== undefined && !isLostToTrace(s, message)) traceReceived(s, message);
  if (message.term < s.term) reportLaterTerm(s, message);
  else if (message.term > s.term) onLaterTerm(s, message);
  else dispatch(s, message);
}

/**
 * A leader hears nothing while it sends a large message. So a follower that has missed a heartbeat meanwhile responds
 * as if an empty one had come.
 */
export function reportArriving(s: CoreState, from: NodeId): void {
  const member = s.role === 'leader' ? s.members.get(from) : undefined;
  if (member !== undefined) member.active = true;
  if (s.role !== 'follower' || from !== s.leader || s.electionElapsed <= s.config.heartbeatTicks) return;
  dispatch(s, { type: 'heartbeat', group: s.config.group, from, to: s.id, term: s.term, commit: 0, context: 0 });
}

export function tick(s: CoreState): void {
  s.promiseElapsed++;
  if (s.role === 'leader') {
    onLeaderTick(s);
    return;
  }
  tickForwardedReads(s);
  s.electionElapsed++;
  if (s.electionElapsed < s.electionTimeout) return;
  if (!s.promotable) {
    // A member that cannot campaign still forgets a silent leader: it may have been removed without being notified.
    forgetLeader(s);
    return;
  }
  const elapsed = s.electionElapsed;
  s.electionElapsed = 0;
  // If it may not campaign yet, keep counting. A reset would look like a recent heartbeat, and make it reject other
  // candidates on behalf of a dead leader.
  if (!startElection(s)) s.electionElapsed = elapsed;
}

/** A later term makes any member a follower (Raft §5.1), unless it would disrupt a live leader or has not begun. */
function onLaterTerm(s: CoreState, message: Message): void {
  const { type, term, from } = message;
  if ((type === 'vote' || type === 'preVote') && isSticky(s, message)) return;
  // These name the term that a pre-candidate would start (thesis §9.6). A rejection names its sender's real term.
  const hypothetical = type === 'preVote' || (type === 'preVoteResponse' && !message.reject);
  const leader = type === 'append' || type === 'heartbeat' ? from : 0;
  if (!hypothetical) changeRole(s, { role: 'follower', term, leader });
  dispatch(s, message);
}

/** Handles a message of the current term, or a pre-vote for a later one. */
function dispatch(s: CoreState, message: Message): void {
  switch (message.type) {
    case 'vote':
    case 'preVote':
      onVoteRequest(s, message);
      return;
    case 'voteResponse':
    case 'preVoteResponse':
      onVoteResponse(s, message);
      return;
    case 'append':
    case 'heartbeat':
      // Raft rules out two leaders in one term, so the sender is faulty.
      if (s.role === 'leader') return;
      if (s.role !== 'follower') changeRole(s, { role: 'follower', term: s.term, leader: message.from });
      hearLeader(s, message.from);
      if (message.type === 'append') onAppend(s, message);
      else onHeartbeat(s, message);
      return;
    case 'appendResponse':
    case 'heartbeatResponse': {
      if (s.role !== 'leader') return;
      const member = s.members.get(message.from);
      invariant(member !== undefined, 'only members get here', { from: message.from });
      onResponse(s, member, message);
      return;
    }
    case 'readIndexResponse':
      onReadIndexResponse(s, message.from, message.context, message.index);
      return;
    case 'transferLeader':
      onTransferLeader(s, message);
      return;
    case 'timeoutNow':
      if (s.role === 'follower') campaign(s, 'transfer');
      return;
    default:
  }
}
