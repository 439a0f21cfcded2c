import { votersOf, type Capacities, type Capacity } from './draw-capacities.js';

const isAsFast = (one: Capacity, other: Capacity): boolean =>
  one.linkRate >= other.linkRate &&
  one.diskRate >= other.diskRate &&
  one.roundTripMs <= other.roundTripMs &&
  one.syncMs <= other.syncMs;

/**
 * Whether a process is promised its calls and leases. With `lagBytes`, every process is. Otherwise the first member
 * leads, and a follower may be left behind if there is a quorum of members that are each faster in some respect.
 * Clients connect to members that keep up.
 */
export function keepsUp(drawn: Capacities, at: number): boolean {
  const { members, minority, outage } = drawn;
  if (minority?.includes(at) ?? outage !== undefined) return false;
  if (drawn.lagBytes !== undefined || at === 0 || at >= members.length) return true;
  const voters = members.slice(0, votersOf(drawn));
  const faster = voters.slice(1).filter((other) => !isAsFast(members[at]!, other));
  return 1 + faster.length <= voters.length / 2;
}
