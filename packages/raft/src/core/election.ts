import { invariant } from '@coterie/errors';
import { isPromised } from './lease.js';
import type { LogPoint } from './log.js';
import type { Index, Message, NodeId, Term } from './messages.js';
import { changeRole, stepDown } from './role-change.js';
import { appendOwn, offerToAll } from './replication.js';
import type { CoreState } from './state.js';
import { traceOwnVote } from './trace.js';

/**
 * `pre`: a pre-vote; `real`: a new term; `transfer`: a new term at the leader's request, which overrides stickiness.
 */
export type CampaignKind = 'pre' | 'real' | 'transfer';

type VoteRequest = Message & { readonly type: 'vote' | 'preVote' };
type VoteResponse = Message & { readonly type: 'voteResponse' | 'preVoteResponse' };

/** Starts an election if this member may campaign. @returns whether it was started */
export function campaign(s: CoreState, kind: CampaignKind): boolean {
  // No campaign of any kind while a committed membership change is unapplied: other members could be two changes ahead,
  // and our majority need not intersect theirs (dragonboat raft.go, raft-rs #221).
  if (s.role === 'leader' || !s.promotable || hasUnappliedConfChange(s, s.log.commit)) return false;
  if (kind !== 'transfer' && isPromised(s)) return false;
  if (kind === 'pre') {
    changeRole(s, { role: 'preCandidate' });
    requestVotes(s, 'preVote', s.term + 1, false);
    // A pre-vote promises nothing, so it need not be durable.
    recordVote(s, s.id, true);
  } else {
    changeRole(s, { role: 'candidate' });
    requestVotes(s, 'vote', s.term, kind === 'transfer');
    // The self-vote counts once it is durable: see selfVoteDurable.
    traceOwnVote(s, 'Send');
  }
  return true;
}

/** Starts an election on a timeout or the application's request. @returns whether it was started */
export function startElection(s: CoreState): boolean {
  return campaign(s, s.config.preVote ? 'pre' : 'real');
}

function hasUnappliedConfChange({ log }: CoreState, last: number): boolean {
  return log.hasChange(log.applied, last);
}

/**
 * Commits up to an entry that another member has committed, if that commits a membership change.
 *
 * Without it an election can get stuck. Voters 1 to 4 demote 2, and leader 1 dies after only 2 has seen the commit and
 * one more entry. 3 and 4 still need three of four votes. 2 refuses, as its log is longer, and as a learner it never
 * campaigns. Once 3 learns of the commit, two of three votes are enough.
 *
 * The same index and term imply the same log up to there (Raft §5.3). The sender's term must not be above ours: every
 * leader that we can still follow then has the entry (§5.4), as `onAppend` assumes of committed entries.
 *
 * @returns whether the commit index moved
 */
export function learnCommit(s: CoreState, { index, term }: LogPoint, senderTerm: Term): boolean {
  const { log } = s;
  if (s.role === 'leader' || senderTerm > s.term || !log.matches(index, term)) return false;
  if (!log.hasChange(log.commit, index)) return false;
  commitWithoutAppend(s, index);
  return true;
}

/** A candidate that thereby commits a membership change gives up: it counts votes of an outdated configuration. */
export function commitWithoutAppend(s: CoreState, index: Index): void {
  s.log.raiseCommit(index);
  if (s.role !== 'follower' && hasUnappliedConfChange(s, index)) stepDown(s);
}

/**
 * Whether this member is the only voter and has no pending membership change, so that there can be no other leader to
 * wait for. An unapplied change counts even if it is uncommitted: the members that it adds may have a leader by now,
 * and an early campaign would disrupt them.
 */
export function isOnlyVoter(s: CoreState): boolean {
  const { log, members } = s;
  const { voters } = members.conf;
  if (members.joint || voters.length !== 1 || voters[0] !== s.id) return false;
  return !hasUnappliedConfChange(s, log.lastIndex);
}

function requestVotes(s: CoreState, type: 'vote' | 'preVote', term: number, transfer: boolean): void {
  for (const { id } of s.members.all)
    if (id !== s.id && s.members.isVoter(id)) requestVote(s, id, type, term, transfer);
}

function requestVote(s: CoreState, to: NodeId, type: 'vote' | 'preVote', term: number, transfer: boolean): void {
  const { lastIndex, lastTerm } = s.log;
  s.send({ type, group: s.config.group, from: s.id, to, term, lastIndex, lastTerm, ...(transfer ? { transfer } : {}) });
}

/**
 * Whether to ignore a vote request of a higher term. While this member has a live leader, the sender is outdated or
 * partitioned and must not disrupt it (thesis §4.2.3). A leadership transfer is exempt.
 */
export function isSticky(s: CoreState, message: VoteRequest): boolean {
  if (isTransferVote(message)) return false;
  return isPromised(s) || (s.config.checkQuorum && s.leader !== 0 && s.electionElapsed < s.config.electionTicks);
}

/**
 * Whether a message is ignored here but would have an effect in the TLA+ specification, which has no lease promises and
 * lets a follower vote in its leader's term. The trace treats such a message as lost, and likewise a rejection that may
 * answer one, because the rejected candidate keeps waiting for other votes.
 */
export function isLostToTrace(s: CoreState, message: Message): boolean {
  if (message.type === 'voteResponse') return message.reject && message.term <= s.term;
  if (message.type !== 'vote') return false;
  if (message.term > s.term) return isSticky(s, message);
  return message.term === s.term && s.vote === 0 && (s.leader !== 0 || (isPromised(s) && !isTransferVote(message)));
}

function isTransferVote(message: VoteRequest): boolean {
  return message.type === 'vote' && message.transfer === true;
}

/**
 * Answers a request of the current term, or a pre-vote for a later one. The response waits for the disk: a member that
 * forgot its vote in a crash could vote again in that term (Raft, Figure 2).
 */
export function onVoteRequest(s: CoreState, request: VoteRequest): void {
  const reject = objectsTo(s, request);
  if (request.type === 'vote' && !reject) {
    s.vote = request.from;
    s.electionElapsed = 0;
  }
  const type = request.type === 'vote' ? 'voteResponse' : 'preVoteResponse';
  // A granted pre-vote names the term that it is for, so that it cannot count for a later one.
  const term = reject ? s.term : request.term;
  s.sendAfterDurable({ type, group: s.config.group, from: s.id, to: request.from, term, reject });
  if (s.role === 'preCandidate' && request.term === s.term + 1) onRivalPreVote(s, request);
}

/**
 * The configuration plays no part: a change that this member has not seen may have made it or the candidate a voter
 * (thesis §4.1). Refusing could leave the cluster without a leader forever.
 */
function objectsTo(s: CoreState, request: VoteRequest): boolean {
  // The candidate could lack a committed entry (Raft §5.4.1).
  if (s.log.isAheadOf(request.lastIndex, request.lastTerm)) return true;
  if (isPromised(s) && !isTransferVote(request)) return true;
  // A term has one vote and one leader (Raft §5.2). Neither binds a pre-vote for a later term.
  const termIsTaken = s.vote === 0 ? s.leader !== 0 : s.vote !== request.from;
  return request.term === s.term && termIsTaken;
}

/**
 * Keeps two pre-candidates for one term from both failing, which costs an election timeout. Safety never depends on
 * pre-votes.
 *
 * - With equal logs, each grants the other's pre-vote and then votes for itself. So the higher id withdraws.
 * - A rival with an older log cannot get our vote, and may have ignored our request while it still had a leader. So it
 *   is asked again. It must not withdraw on that request: it may be the only one that reaches a quorum.
 */
function onRivalPreVote(s: CoreState, { from, term, lastIndex, lastTerm }: VoteRequest): void {
  if (!s.members.isVoter(from)) return;
  if (s.log.isAheadOf(lastIndex, lastTerm)) requestVote(s, from, 'preVote', term, false);
  else if (from < s.id && lastIndex === s.log.lastIndex && lastTerm === s.log.lastTerm) stepDown(s);
}

export function onVoteResponse(s: CoreState, message: VoteResponse): void {
  if (message.type === 'voteResponse') {
    if (s.role === 'candidate') recordVote(s, message.from, !message.reject);
  } else if (s.role === 'preCandidate' && (message.reject || message.term === s.term + 1)) {
    recordVote(s, message.from, !message.reject);
  }
}

/** Counts the self-vote of the current term once it is durable. */
export function selfVoteDurable(s: CoreState): void {
  if (s.role !== 'candidate') return;
  if (s.durability.term !== s.term || s.durability.vote !== s.id) return;
  if (s.members.get(s.id)?.vote === 'pending') traceOwnVote(s, 'Receive');
  recordVote(s, s.id, true);
}

function recordVote(s: CoreState, from: NodeId, granted: boolean): void {
  const member = s.members.get(from);
  // Only a member's first response counts.
  if (member === undefined || member.vote !== 'pending') return;
  member.vote = granted ? 'granted' : 'rejected';
  const result = s.members.voteResult();
  if (result === 'lost') {
    stepDown(s);
  } else if (result === 'won') {
    if (s.role === 'preCandidate') {
      campaign(s, 'real');
    } else if (s.members.get(s.id)?.vote === 'granted') {
      // A candidate must not lead before its term is durable. After a power loss it could win the same term again and
      // write different entries, which would be indistinguishable from the first ones.
      invariant(!hasUnappliedConfChange(s, s.log.commit), 'an election is won in the newest committed configuration', {
        applied: s.log.applied,
        commit: s.log.commit,
      });
      changeRole(s, { role: 'leader' });
      appendOwn(s, 'empty', [new Uint8Array(0)]);
      offerToAll(s, 'forced');
    }
  }
}
