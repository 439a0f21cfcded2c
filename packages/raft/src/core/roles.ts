import { invariant } from '@coterie/errors';
import type { NodeId, Term } from './messages.js';
import { resetPreference } from './preference.js';
import { dropReads } from './read-index.js';
import type { CoreState } from './state.js';
import { trace, traceCandidate, traceFollower } from './trace.js';

/** Discards all state that depends on the role, including the other members' progress. */
function reset(s: CoreState, term: Term): void {
  if (s.term !== term) {
    invariant(term > s.term, 'terms only grow', { from: s.term, to: term });
    s.term = term;
    s.vote = 0;
  }
  s.leader = 0;
  s.withheld = undefined;
  s.electionElapsed = 0;
  s.heartbeatElapsed = 0;
  s.drawElectionTimeout();
  // A transfer ends with the leadership (hashicorp/raft #696: a leftover flag blocked proposals forever).
  s.transferee = 0;
  s.transferElapsed = 0;
  s.sentTimeoutNow = false;
  resetPreference(s);
  s.pendingConfIndex = 0;
  s.termStart = 0;
  s.uncommittedBytes = 0;
  dropReads(s);
  const next = s.log.lastIndex + 1;
  for (const progress of s.members.all) progress.reset(0, next);
}

/** @param leader 0 when the leader of the term is not known */
export function becomeFollower(s: CoreState, term: Term, leader: NodeId): void {
  const was = s.role;
  reset(s, term);
  s.role = 'follower';
  s.leader = leader;
  traceFollower(s, was);
}

/** A pre-vote changes neither term nor vote (thesis §9.6). */
export function becomePreCandidate(s: CoreState): void {
  invariant(s.role !== 'leader', 'a leader does not campaign', { term: s.term });
  const was = s.role;
  s.role = 'preCandidate';
  s.leader = 0;
  dropReads(s);
  for (const progress of s.members.all) progress.vote = 0;
  traceFollower(s, was);
}

export function becomeCandidate(s: CoreState): void {
  invariant(s.role !== 'leader', 'a leader does not campaign', { term: s.term });
  reset(s, s.term + 1);
  s.vote = s.id;
  s.role = 'candidate';
  traceCandidate(s);
}

/** The caller opens the term with an empty entry: nothing of earlier terms commits before it does (Raft §5.4.2, §8). */
export function becomeLeader(s: CoreState): void {
  invariant(s.role === 'candidate', 'only a candidate becomes leader', { role: s.role, term: s.term });
  reset(s, s.term);
  s.role = 'leader';
  s.leader = s.id;
  s.termStart = s.log.lastIndex + 1;
  // The last entry may be an unapplied membership change, and only one may be pending (dragonboat raft.go).
  s.pendingConfIndex = s.log.lastIndex;
  const self = s.members.get(s.id);
  invariant(self !== undefined && !self.learner, 'a leader votes', { id: s.id });
  // Only durable entries count, as for every other member (openraft a9f696a9).
  self.maybeUpdate(s.durability.index);
  self.becomeReplicate();
  self.recentActive = true;
  trace(s, 'BecomeLeader');
}
