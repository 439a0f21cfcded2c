import type { MvccLimits } from '@coterie/kv/commands';
import type { Clock, TurnScheduler } from '@coterie/raft';
import type { Store } from '@coterie/store';

/** The dependencies and options of a state machine. */
export interface MvccStateMachineOptions {
  readonly store: Store;
  /** For the deadlines of reads that wait for a revision. */
  readonly clock: Clock;
  /** Lets long catch-ups of watches yield to the event loop. */
  readonly scheduler: TurnScheduler;
  readonly limits?: Partial<MvccLimits>;
  /** State hashes are kept at multiples of this index, for comparison with other members. Default 1,024. */
  readonly hashEvery?: number;
  /**
   * The highest feature level that this member supports. The default and maximum is the newest of this build. With a
   * lower one, it treats the log as an earlier build would.
   */
  readonly featureLevel?: number;
}
