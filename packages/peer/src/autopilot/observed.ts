import type { NodeId } from '@coterie/raft';

/**
 * A member's condition, as the leader sees it.
 *
 * - `stable`: it has responded without a gap for some time.
 * - `up`: it responds now.
 * - `silent`: it does not respond.
 * - `dead`: it has been silent for `deadAfterMs`.
 */
export type Condition = 'stable' | 'up' | 'silent' | 'dead';

/** What autopilot needs to know about one member. */
export interface Observed {
  readonly id: NodeId;
  readonly voter: boolean;
  readonly leader: boolean;
  readonly zone?: string | undefined;
  /** It is in a static `cluster.peers` list. */
  readonly listed?: boolean | undefined;
  /** The role in its record. */
  readonly wanted?: 'voter' | 'learner' | 'demoted' | undefined;
  /** It was demoted by its own `leave()`, and not by an operator. */
  readonly leaving?: boolean | undefined;
  /** It has not caught up since it was admitted. */
  readonly joining?: boolean | undefined;
  /** It is joining, and may have been started in place of a voter that does not respond. */
  readonly standby?: boolean | undefined;
  readonly condition: Condition;
  readonly silentMs?: number | undefined;
  /** It is a voter that has been silent or behind for so long that a joining member takes its vote. */
  readonly absent?: boolean | undefined;
  /** A current join has waited for it as a voter. Giving it a vote back could hold up that join without end. */
  readonly awaited?: boolean | undefined;
  /** It has announced that it is shutting down, and has not restarted since. */
  readonly closing: boolean;
  readonly caughtUp: boolean;
}

/** One configuration change. All its parts take effect together. */
export interface Step {
  readonly reason:
    'dead' | 'silent' | 'closing' | 'too few voters' | 'too many voters' | 'listed' | 'promoted' | 'zones';
  readonly promote?: NodeId[];
  readonly demote?: NodeId[];
  readonly remove?: NodeId[];
}

export function responds({ condition }: Observed): boolean {
  return condition === 'stable' || condition === 'up';
}
