import type { ConfState, NodeId } from './messages.js';
import type { ConfChange, ConfChangeStep } from './ready.js';

/** Why a change is invalid for a configuration. */
export type ConfProblem =
  'noVoters' | 'severalVoters' | 'alreadyJoint' | 'nothingToLeave' | 'simpleInJoint' | 'jointFromNothing';

/** The configuration after a change, or why there is none. */
export type ConfResult =
  { readonly ok: true; readonly conf: ConfState } | { readonly ok: false; readonly problem: ConfProblem };

/** The configuration that a new member starts from. */
export const emptyConf: ConfState = Object.freeze({
  voters: Object.freeze([]),
  votersOutgoing: Object.freeze([]),
  learners: Object.freeze([]),
  learnersNext: Object.freeze([]),
  autoLeave: false,
});

export function isJoint(conf: ConfState): boolean {
  return conf.votersOutgoing.length > 0;
}

/** All members of a configuration, ascending. */
export function memberIds(conf: ConfState): NodeId[] {
  return sorted(new Set([...conf.voters, ...conf.votersOutgoing, ...conf.learners]));
}

function sorted(ids: Iterable<NodeId>): NodeId[] {
  return [...ids].sort((a, b) => a - b);
}

/** A mutable configuration, to which steps are applied. */
class Draft {
  readonly voters: Set<NodeId>;
  readonly outgoing: Set<NodeId>;
  readonly learners: Set<NodeId>;
  readonly learnersNext: Set<NodeId>;

  constructor(
    conf: ConfState,
    private readonly autoLeave: boolean,
  ) {
    this.voters = new Set(conf.voters);
    this.outgoing = new Set(conf.votersOutgoing);
    this.learners = new Set(conf.learners);
    this.learnersNext = new Set(conf.learnersNext);
  }

  make(steps: readonly ConfChangeStep[]): void {
    for (const { op, id } of steps) {
      // An unresolved placeholder must not add a member 0.
      if (id === 0) continue;
      if (op === 'addVoter') this.addVoter(id);
      else if (op === 'addLearner') this.addLearner(id);
      else this.remove(id);
    }
  }

  freeze(): ConfState {
    return {
      voters: sorted(this.voters),
      votersOutgoing: sorted(this.outgoing),
      learners: sorted(this.learners),
      learnersNext: sorted(this.learnersNext),
      autoLeave: this.autoLeave,
    };
  }

  private addVoter(id: NodeId): void {
    this.remove(id);
    this.voters.add(id);
  }

  private addLearner(id: NodeId): void {
    this.remove(id);
    // While the outgoing half counts its vote, it cannot be a learner: a member is never both.
    if (this.outgoing.has(id)) this.learnersNext.add(id);
    else this.learners.add(id);
  }

  private remove(id: NodeId): void {
    this.voters.delete(id);
    this.learners.delete(id);
    this.learnersNext.delete(id);
  }
}

/** The size of the symmetric difference of two voter sets. */
function votersMoved(before: readonly NodeId[], after: readonly NodeId[]): number {
  const old = new Set(before);
  let kept = 0;
  for (const id of after) if (old.has(id)) kept++;
  return before.length + after.length - 2 * kept;
}

/**
 * Applies the steps directly. That is safe only if at most one voter changes, so that old and new majorities intersect.
 */
export function changeSimple(conf: ConfState, steps: readonly ConfChangeStep[]): ConfResult {
  if (isJoint(conf)) return { ok: false, problem: 'simpleInJoint' };
  const draft = new Draft(conf, false);
  draft.make(steps);
  if (draft.voters.size === 0) return { ok: false, problem: 'noVoters' };
  const after = draft.freeze();
  if (votersMoved(conf.voters, after.voters) > 1) return { ok: false, problem: 'severalVoters' };
  return { ok: true, conf: after };
}

/** Enters the joint configuration of the current one and the result of the steps (thesis §4.3). */
export function enterJoint(conf: ConfState, steps: readonly ConfChangeStep[], autoLeave: boolean): ConfResult {
  if (isJoint(conf)) return { ok: false, problem: 'alreadyJoint' };
  if (conf.voters.length === 0) return { ok: false, problem: 'jointFromNothing' };
  const draft = new Draft({ ...conf, votersOutgoing: conf.voters }, autoLeave);
  draft.make(steps);
  if (draft.voters.size === 0) return { ok: false, problem: 'noVoters' };
  return { ok: true, conf: draft.freeze() };
}

/** Leaves a joint configuration: the outgoing half is gone, and its demoted voters are learners from now on. */
export function leaveJoint(conf: ConfState): ConfResult {
  if (!isJoint(conf)) return { ok: false, problem: 'nothingToLeave' };
  const draft = new Draft(conf, false);
  draft.outgoing.clear();
  for (const id of draft.learnersNext) draft.learners.add(id);
  draft.learnersNext.clear();
  return { ok: true, conf: draft.freeze() };
}

/**
 * A configuration of only the voters that the steps add. The old one is ignored: its quorum is lost, and the cluster's
 * new identity keeps out any of its members that return.
 */
function forceConf(steps: readonly ConfChangeStep[]): ConfResult {
  const draft = new Draft(emptyConf, false);
  draft.make(steps);
  return draft.voters.size === 0 ? { ok: false, problem: 'noVoters' } : { ok: true, conf: draft.freeze() };
}

/** The configuration after `change`. A pure function, so every member gets the same result. */
export function nextConf(conf: ConfState, change: ConfChange): ConfResult {
  if (change.transition === 'forced') return forceConf(change.steps);
  if (change.steps.length === 0) return leaveJoint(conf);
  if (change.transition !== 'auto') return enterJoint(conf, change.steps, change.transition === 'implicit');
  const simple = changeSimple(conf, change.steps);
  return !simple.ok && simple.problem === 'severalVoters' ? enterJoint(conf, change.steps, true) : simple;
}
