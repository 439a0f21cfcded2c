import { invariant } from '@coterie/errors';
import type { NodeId, Term } from './messages.js';
import { resetPreference } from './preference.js';
import { dropReads } from './read-index.js';
import type { Role } from './ready.js';
import type { CoreState } from './state.js';
import { trace, traceCandidate, traceFollower } from './trace.js';

/** Only a follower takes its term and leader from outside. For the other roles, they follow from the current state. */
export type RoleChange =
  | { readonly role: 'follower'; readonly term: Term; readonly leader: NodeId }
  | { readonly role: 'preCandidate' | 'candidate' | 'leader' };

type Standing = Pick<CoreState, 'role' | 'term' | 'vote' | 'leader'>;

/** The arrows of Raft's Figure 4, with the pre-candidate of thesis §9.6. */
const successors: Readonly<Record<Role, readonly Role[]>> = {
  follower: ['follower', 'preCandidate', 'candidate'],
  preCandidate: ['follower', 'preCandidate', 'candidate'],
  candidate: ['follower', 'preCandidate', 'candidate', 'leader'],
  leader: ['follower'],
};

/** The fields that are reset on a change of role, with their initial values. */
const blankTenure = {
  electionElapsed: 0,
  heartbeatElapsed: 0,
  withheld: undefined,
  transferee: 0,
  transferElapsed: 0,
  sentTimeoutNow: false,
  uncommittedBytes: 0,
  termStart: 0,
  readsHeld: false,
  pendingConfIndex: 0,
} as const satisfies Partial<CoreState>;

/** The only place where the role or the term changes. */
export function changeRole(s: CoreState, change: RoleChange): void {
  const was = s.role;
  const { role } = change;
  const standing = standingAfter(s, change);
  invariant(successors[was].includes(role), 'a role follows only on certain others', { was, role });
  invariant(standing.term >= s.term, 'the term never decreases', { term: s.term, next: standing.term });
  Object.assign(s, standing);

  dropReads(s);
  // A pre-vote is only a poll, so a pre-candidate keeps its timers and any acknowledgement that it owes.
  if (role === 'preCandidate') for (const member of s.members.all) member.vote = 'pending';
  else beginTenure(s);

  if (role === 'leader') takeOffice(s);
  else if (role === 'candidate') traceCandidate(s);
  else traceFollower(s, was);
}

/** Makes this member a follower of the same term, without a leader. */
export function stepDown(s: CoreState): void {
  changeRole(s, { role: 'follower', term: s.term, leader: 0 });
}

/** The vote changes only together with the term, so no change of role allows a second vote in a term (Raft §5.2). */
function standingAfter({ id, term, vote }: CoreState, change: RoleChange): Standing {
  const { role } = change;
  switch (role) {
    case 'follower':
      return { role, term: change.term, vote: change.term === term ? vote : 0, leader: change.leader };
    case 'preCandidate':
      return { role, term, vote, leader: 0 };
    case 'candidate':
      return { role, term: term + 1, vote: id, leader: 0 };
    case 'leader':
      return { role, term, vote, leader: id };
  }
}

function beginTenure(s: CoreState): void {
  Object.assign(s, blankTenure);
  s.members.forget(s.log.lastIndex + 1);
  resetPreference(s);
  s.drawElectionTimeout();
}

function takeOffice(s: CoreState): void {
  const { log, members } = s;
  invariant(members.isVoter(s.id), 'only a voter is elected', { id: s.id });
  s.termStart = log.lastIndex + 1;
  // Any inherited entry may be a membership change, and only one may be pending at a time (thesis §4.1).
  s.pendingConfIndex = log.lastIndex;
  const self = members.get(s.id)!;
  self.active = true;
  // Like any other copy, the leader's own counts only as far as it is durable (thesis §10.2.1).
  self.recordMatch(s.durability.index);
  members.startPipeline(self);
  trace(s, 'BecomeLeader');
}
