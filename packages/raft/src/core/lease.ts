import type { Member } from './member.js';
import type { CoreState } from './state.js';

/**
 * Leases (thesis §6.4.1): while a quorum has promised to support no other candidate, the leader may serve reads without
 * a round trip. The core has no clock. It tracks which *position* each member has confirmed, and the driver records
 * when that position was sent. A lease starts at that time, which is before any of its promises began.
 *
 * A promise lasts for one election timeout of ticks, even if the follower forgets its leader. A later term from a stray
 * response, an unreachable leader or a restart must not end it, because the leader relies on it. Only a leadership
 * transfer does, so a leader takes no lease while it may be transferring.
 *
 * A quorum of the leader's applied configuration is enough. Other members are at most one change ahead, since none is
 * proposed before the last is applied, and the quorums of consecutive configurations intersect.
 */
export function leasePosition(s: CoreState): number {
  if (s.role !== 'leader' || !s.takesLeases) return 0;
  // Without an entry of our own term the commit index may lag behind what was acknowledged (Raft §8).
  if (s.log.commit < s.termStart || s.readsHeld) return 0;
  // A member may act on a `timeoutNow` late. Until the term ends, any lease could overlap with its election.
  if (s.transferee !== 0 || s.sentTimeoutNow) return 0;
  return s.members.promisedPosition();
}

/** Starts a promise to the current leader. @returns the fields for the heartbeat response */
export function promise(s: CoreState): { readonly promiseMs?: number } {
  const { leasePromiseMs = 0 } = s.config;
  if (leasePromiseMs === 0) return {};
  s.promiseElapsed = 0;
  return { promiseMs: leasePromiseMs };
}

/** Whether this member is bound by a promise, including one that it may have made before a restart. */
export function isPromised(s: CoreState): boolean {
  return s.promiseElapsed < s.config.electionTicks;
}

/**
 * Counts a member's `readAck` for the lease if its promise lasts as long as the lease. That is not so with lease reads
 * off or a shorter election timeout.
 */
export function countPromise(s: CoreState, member: Member, promiseMs: number | undefined): void {
  if (s.takesLeases && promiseMs !== undefined && promiseMs >= (s.config.leasePromiseMs ?? 0)) {
    member.promiseAck = member.readAck;
  }
}
