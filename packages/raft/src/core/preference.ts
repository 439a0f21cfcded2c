import type { NodeId } from './messages.js';
import type { Member } from './member.js';
import type { CoreState } from './state.js';
import { transferLeadership } from './transfer.js';

/**
 * Election timeouts before a new leader transfers to a preferred member. A preferred member that keeps winning and
 * failing then causes at most one leader change in that time.
 */
const firstWait = 4;
/** Each failed transfer doubles the wait, up to this many election timeouts. */
const longestWait = 64;

/** Called on every change of role. */
export function resetPreference(s: CoreState): void {
  s.preferenceWait = firstWait;
  s.preferenceBackoff = firstWait;
}

/**
 * The voter that should lead instead and could take over immediately: it has a higher priority, was active within the
 * last election timeout, and has all committed entries. 0 for none.
 *
 * Priorities do not affect elections, where they could leave a cluster leaderless if the preferred member is alive but
 * cannot win. A transfer to an active, caught-up member rarely fails, and then blocks proposals for at most one
 * election timeout.
 */
export function preferredSuccessor(s: CoreState): NodeId {
  // Without the quorum check, `active` is never reset.
  if (!s.config.checkQuorum || s.transferee !== 0) return 0;
  if (s.log.commit < s.termStart || s.pendingConfIndex > s.log.applied || s.members.joint) return 0;
  const own = s.config.leaderPriority ?? 0;
  let best: Member | undefined;
  for (const member of s.members.all) {
    if (member.id === s.id || member.learner || member.priority <= own) continue;
    if (!member.active || member.flow.state !== 'replicate' || member.match < s.log.commit) continue;
    if (best === undefined || member.priority > best.priority) best = member;
  }
  if (best === undefined) return 0;
  return --s.preferenceWait > 0 ? 0 : best.id;
}

/** Starts the transfer. If it fails, the next attempt waits twice as long. */
export function transferToPreferred(s: CoreState, to: NodeId): void {
  if (s.role !== 'leader' || !transferLeadership(s, to)) return;
  s.preferenceBackoff = Math.min(s.preferenceBackoff * 2, longestWait);
  s.preferenceWait = s.preferenceBackoff;
}
