import { preferredSuccessor, transferToPreferred } from './preference.js';
import { maybeProposeLeave } from './proposals.js';
import { heartbeatContext } from './read-index.js';
import { sendHeartbeats } from './replication.js';
import { stepDown } from './role-change.js';
import type { CoreState } from './state.js';
import { tickTransfer } from './transfer.js';

/** Advances a leader's three timers. */
export function onLeaderTick(s: CoreState): void {
  tickTransfer(s);
  s.electionElapsed = (s.electionElapsed + 1) % s.config.electionTicks;
  if (s.electionElapsed === 0) reviewLeadership(s);
  if (s.role !== 'leader') return;
  s.heartbeatElapsed = (s.heartbeatElapsed + 1) % s.config.heartbeatTicks;
  if (s.heartbeatElapsed === 0) sendHeartbeats(s, heartbeatContext(s));
}

/**
 * Decides whether to go on leading. A leader without an active quorum can commit nothing, and would keep its clients
 * from looking for one that can (thesis §6.2). Its heartbeats could also keep a member that still reaches both sides
 * from helping to elect another (openraft #2080).
 */
function reviewLeadership(s: CoreState): void {
  // Chosen first, because only an active member qualifies, and the quorum check resets `active`.
  const successor = preferredSuccessor(s);
  if (s.config.checkQuorum) {
    if (!s.members.quorumActive()) {
      stepDown(s);
      return;
    }
    for (const member of s.members.all) if (member.id !== s.id) member.active = false;
  }
  // A transfer may have blocked it earlier.
  maybeProposeLeave(s);
  if (successor !== 0) transferToPreferred(s, successor);
}
