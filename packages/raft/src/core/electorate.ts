import type { Member } from './member.js';

type Voters = readonly Member[];
type Test = (voter: Member) => boolean;
/** A position that a voter has reached, 0 or above. */
type Measure = (voter: Member) => number;

/**
 * The voter sets of a configuration. A decision needs a majority of each (thesis §4.3), so a joint configuration's
 * quorums intersect those of both the configuration before it and the one after it.
 */
export class Electorate {
  /** None is empty: an empty set agrees to everything, and is left out. */
  private readonly sets: readonly Voters[];

  constructor(sets: readonly Voters[]) {
    this.sets = sets.filter((voters) => voters.length > 0);
  }

  /** Whether the voters that pass `test` are a quorum. */
  agrees(test: Test): boolean {
    for (const voters of this.sets) if (2 * count(voters, test) <= voters.length) return false;
    return true;
  }

  /** Whether there is no quorum without the voters that pass `test`. */
  vetoes(test: Test): boolean {
    return this.sets.some((voters) => 2 * count(voters, test) >= voters.length);
  }

  /** The highest position that a quorum has reached. */
  reached(measure: Measure): number {
    let position = Number.POSITIVE_INFINITY;
    for (let i = 0; i < this.sets.length; i++) position = Math.min(position, reachedByMost(this.sets[i]!, measure));
    return position;
  }
}

function count(voters: Voters, test: Test): number {
  let passed = 0;
  for (const voter of voters) if (test(voter)) passed++;
  return passed;
}

/**
 * The result is some voter's position, so it is enough to try those. Of 9 9 7 4 7, only two voters have reached 9, so
 * the second 9 needs no count. Four have reached 7, so the rest need none either. Voters that keep up have few distinct
 * positions.
 */
function reachedByMost(voters: Voters, measure: Measure): number {
  let best = 0;
  let tooHigh = Number.POSITIVE_INFINITY;
  for (let i = 0; i < voters.length; i++) {
    const position = measure(voters[i]!);
    if (position <= best || position >= tooHigh) continue;
    let reached = 0;
    for (let k = 0; k < voters.length; k++) if (measure(voters[k]!) >= position) reached++;
    if (2 * reached > voters.length) best = position;
    else tooHigh = position;
  }
  return best;
}
