import type { NodeId } from '@coterie/raft';
import { mayVote } from '../network/member-intent.js';
import { type Member } from '../network/member-record.js';
import { votersMax } from '../options/value-checks.js';

/** A member as the leader sees it. */
export interface MemberState extends Member {
  readonly voter: boolean;
  readonly leader: boolean;
  /** It responded within about an election timeout. */
  readonly healthy: boolean;
  /** It is healthy, and has the entries that were committed an election timeout ago. */
  readonly caughtUp: boolean;
  /** The highest log index that it has acknowledged to this leader. */
  readonly match?: number;
  /** The time since its last response or snapshot progress. It counts only while this leader leads. */
  readonly silentMs: number;
}

/** One joint change. It leaves the members' wanted roles alone, and a member that it removes may rejoin. */
export interface MembershipStep {
  readonly promote?: readonly NodeId[];
  readonly demote?: readonly NodeId[];
  readonly remove?: readonly NodeId[];
}

/** Decides which members vote. */
export interface MembershipPolicy {
  /**
   * Called on the leader's heartbeats while no change is pending. A step is ignored if it would lose the quorum or
   * promote a member that lags.
   */
  next(members: readonly MemberState[], nowMs: number): MembershipStep | undefined;
  /** Whether a member may get a vote soon, as of the last `next`. It is then not ready as a learner. */
  defers?(id: NodeId): boolean;
}

/** The default policy: every learner that may vote is promoted once it has caught up, up to the limit of voters. */
export const promoteAll: MembershipPolicy = {
  next(members) {
    if (members.filter(({ voter }) => voter).length >= votersMax) return undefined;
    const next = members.find((member) => !member.voter && member.caughtUp && mayVote(member));
    return next === undefined ? undefined : { promote: [next.id] };
  },
};

/** For a member that does not know its application's policy. It would promote the spare learners of autopilot. */
export const keepRoles: MembershipPolicy = { next: () => undefined };
