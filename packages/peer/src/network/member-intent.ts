import type { Member } from './member-record.js';
import { removalsOf, type Assignment } from './removals.js';

/** What a member's record asks of the cluster. Only {@link intentOf} interprets the record's role. */
export interface Intent {
  /** When it has a vote: never, whenever it runs, or as the policy decides. */
  readonly votes: 'never' | 'always' | 'by policy';
  /** Autopilot leaves it in the cluster when it is dead. */
  readonly isKept: boolean;
  /** What the operator's calls have set. The next member of this name inherits it, whatever its options are. */
  readonly assigned: Assignment;
  /** The same, if the cluster has dropped the name in between. */
  readonly remembered: Assignment;
}

type Recorded = Partial<Pick<Member, 'url' | 'advertised' | 'wanted' | 'byOption' | 'promoted' | 'listed'>> & {
  readonly leaving?: boolean | undefined;
};

export function intentOf({ url, advertised, wanted, byOption, leaving, promoted, listed }: Recorded): Intent {
  const role = leaving === true ? promoted && 'voter' : byOption === true ? undefined : wanted;
  const isLearner = wanted === 'learner' || wanted === 'demoted';
  const address = advertised === undefined ? {} : { url, advertised };
  const assigned = { ...(role && { wanted: role }), ...address };
  return {
    votes: isLearner ? 'never' : wanted === 'voter' || listed === true ? 'always' : 'by policy',
    isKept: listed === true || role === 'demoted',
    assigned,
    remembered: role === 'learner' && byOption === undefined ? address : assigned,
  };
}

/** Whether a member may be promoted without an operator's request. */
export function mayVote(member: Recorded): boolean {
  return intentOf(member).votes !== 'never';
}

/** What the operator had set for a name that the cluster has dropped. Undefined for any other name. */
export function assignedBeforeDrop(name: string, members: readonly Member[]): Assignment | undefined {
  if (members.some((member) => member.name === name)) return undefined;
  const entry = removalsOf(members).dropped?.find(([each]) => each === name);
  return entry && (entry[2] ?? {});
}
