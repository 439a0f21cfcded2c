import type { ClientHistory } from './clients/client-history.js';
import type { SimParameters } from './sim-swarm.js';
import type { SimWorld } from './sim-world.js';

/** The result of one seed. */
export interface SimReport {
  readonly seed: number;
  readonly parameters: SimParameters;
  /** Descriptions of the violated guarantees. Empty if the seed passed. */
  readonly problems: readonly string[];
  /** A hash of all events in order. The same seed always gives the same hash. */
  readonly eventHash: string;
  /** The total virtual time, in ms. */
  readonly simulatedMs: number;
  /** Client calls, whatever their outcome. */
  readonly operations: number;
  /** Writes that were acknowledged. */
  readonly acked: number;
  /** Writes whose outcome the client never learned. Undefined in a world that does not aim faults at writes. */
  readonly unknown: number | undefined;
  /** Linearizable reads that were answered. */
  readonly reads: number;
  readonly leaderChanges: number;
  /** Log entries that were applied. */
  readonly entries: number;
  /** How often each fault and each event of the cluster happened. */
  readonly counts: Readonly<Record<string, number>>;
}

export function reportOf(seed: number, world: SimWorld, history: ClientHistory): SimReport {
  const count = (state: string): number => history.writes.filter((write) => write.state === state).length;
  return {
    seed,
    parameters: world.parameters,
    problems: world.problems,
    eventHash: world.eventHash,
    simulatedMs: world.time.now,
    operations: history.operations,
    acked: count('acked'),
    unknown: count('unknown') + count('open'),
    reads: history.reads,
    leaderChanges: world.checks.leaderChanges,
    entries: world.checks.appliedIndex,
    counts: world.counts.all,
  };
}
