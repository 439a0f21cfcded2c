import type { ClientHistory } from './clients/client-history.js';
import type { SimParameters } from './sim-swarm.js';
import type { SimWorld } from './sim-world.js';

/** What one seed did. */
export interface SimReport {
  readonly seed: number;
  readonly parameters: SimParameters;
  /** What was broken, in words; empty when all promises were kept. */
  readonly problems: readonly string[];
  /** Over all that happened, in order: the same seed gives the same one. */
  readonly eventHash: string;
  /** Virtual time in all, in ms. */
  readonly simulatedMs: number;
  /** Calls of clients, whatever came of them. */
  readonly operations: number;
  /** Writes that were acknowledged. */
  readonly acked: number;
  /** Writes whose clients never learnt what became of them. */
  readonly unknown: number;
  /** Linearizable reads that were answered. */
  readonly reads: number;
  readonly leaderChanges: number;
  /** Entries of the log that were applied. */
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
