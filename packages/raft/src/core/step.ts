import { invariant } from '@coterie/errors';
import { campaign, hup, isLostToTrace, isSticky, onVoteRequest, onVoteResponse } from './election.js';
import { forgetLeader, hearLeader, onAppend, onHeartbeat } from './follower.js';
import { onHeartbeatResponse, tickLeader } from './leader.js';
import { isWellFormed } from './message-check.js';
import type { Message, NodeId } from './messages.js';
import { onPropose } from './proposals.js';
import { onReadIndex, onReadIndexResponse, tickForwardedReads } from './read-index.js';
import { onAppendResponse } from './replication.js';
import { becomeFollower } from './roles.js';
import type { CoreState } from './state.js';
import { traceReceived } from './trace.js';
import { maybeHandOver, onTransferLeader } from './transfer.js';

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
  if (message.term < s.term) answerStale(s, message);
  else if (message.term === s.term || enterTerm(s, message)) dispatch(s, message);
}

/**
 * A leader hears nothing while it sends a large message. So a follower that has missed a heartbeat meanwhile responds
 * as if an empty one had come.
 */
export function reportArriving(s: CoreState, from: NodeId): void {
  const progress = s.role === 'leader' ? s.members.get(from) : undefined;
  if (progress !== undefined) progress.recentActive = true;
  if (s.role !== 'follower' || from !== s.leader || s.electionElapsed <= s.config.heartbeatTicks) return;
  dispatch(s, { type: 'heartbeat', group: s.config.group, from, to: s.id, term: s.term, commit: 0, context: 0 });
}

export function tick(s: CoreState): void {
  s.promiseElapsed++;
  if (s.role === 'leader') {
    tickLeader(s);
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
  if (!hup(s)) s.electionElapsed = elapsed;
}

/** Moves to the later term of a message, if appropriate. @returns whether to dispatch the message */
function enterTerm(s: CoreState, message: Message): boolean {
  switch (message.type) {
    case 'preVote':
      // A pre-vote never changes the term.
      return !isSticky(s, message);
    case 'vote':
      if (isSticky(s, message)) return false;
      break;
    case 'preVoteResponse':
      // A granted pre-vote carries the term we asked about. A rejection carries the sender's own.
      if (!message.reject) return true;
      break;
    default:
  }
  // A later term in a response only raises ours. It never counts as a vote (openraft b06cbb37).
  const leads = message.type === 'append' || message.type === 'heartbeat';
  becomeFollower(s, message.term, leads ? message.from : 0);
  return true;
}

/** Responds to a message of an earlier term, if its sender would otherwise stay stuck in that term. */
function answerStale(s: CoreState, message: Message): void {
  const { type, from } = message;
  const head = { group: s.config.group, from: s.id, to: from, term: s.term };
  if (type === 'preVote') {
    s.sendAfterDurable({ ...head, type: 'preVoteResponse', reject: true });
  } else if ((type === 'append' || type === 'heartbeat') && (s.config.checkQuorum || s.config.preVote)) {
    // With these options, a member that campaigned alone cannot raise other terms by a vote request. This response
    // deposes the old leader, so that the member can rejoin (etcd #8243).
    s.sendAfterDurable({ ...head, type: 'appendResponse', index: 0, reject: false });
  }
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
      if (s.role !== 'follower') becomeFollower(s, s.term, message.from);
      hearLeader(s, message.from);
      if (message.type === 'append') onAppend(s, message);
      else onHeartbeat(s, message);
      return;
    case 'appendResponse':
    case 'heartbeatResponse': {
      if (s.role !== 'leader') return;
      const progress = s.members.get(message.from);
      invariant(progress !== undefined, 'only members get here', { from: message.from });
      if (message.type === 'heartbeatResponse') onHeartbeatResponse(s, progress, message);
      else if (onAppendResponse(s, progress, message)) maybeHandOver(s, progress);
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
