import type { ConfState, NodeId } from './messages.js';
import type { ConfChange, ConfChangeStep } from './ready.js';

/** Why a change is invalid for a configuration. */
export type ConfProblem = 'noVoters' | 'alreadyJoint' | 'nothingToLeave' | 'simpleInJoint' | 'jointFromNothing';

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

/** What each member is to be, once no configuration is joint. One role for each id keeps voters and learners apart. */
type Roles = ReadonlyMap<NodeId, MemberRole>;
type MemberRole = 'voter' | 'learner' | 'absent';

const roleAfter = { addVoter: 'voter', addLearner: 'learner', remove: 'absent' } as const;

/** The configuration that `change` makes of `conf`. */
export function nextConf(conf: ConfState, { transition, steps }: ConfChange): ConfResult {
  // The old quorum is lost, and the cluster's new identity keeps out any of its members that return.
  if (transition === 'forced') return confOf(rolesAfter(emptyConf, steps));
  const roles = rolesAfter(conf, steps);
  if (steps.length === 0) return isJoint(conf) ? confOf(roles) : invalid('nothingToLeave');
  if (isJoint(conf)) return invalid(transition === 'auto' ? 'simpleInJoint' : 'alreadyJoint');

  // Majorities of two sets that differ by one voter always intersect (thesis §4.1). With two they need not: from 1 2 3
  // to 1 2 4, both 1 3 and 2 4 could elect a leader. So the old voters keep their say for a while (thesis §4.3).
  const changedVoters = [...roles].filter(([id, role]) => (role === 'voter') !== conf.voters.includes(id));
  if (transition === 'auto' && changedVoters.length <= 1) return confOf(roles);
  if (conf.voters.length === 0) return invalid('jointFromNothing');
  return confOf(roles, conf.voters, transition !== 'explicit');
}

function rolesAfter(conf: ConfState, steps: readonly ConfChangeStep[]): Roles {
  const roles = new Map<NodeId, MemberRole>();
  for (const id of conf.voters) roles.set(id, 'voter');
  for (const id of [...conf.learners, ...conf.learnersNext]) roles.set(id, 'learner');
  // Id 0 is a placeholder that was not resolved.
  for (const { op, id } of steps) if (id !== 0) roles.set(id, roleAfter[op]);
  return roles;
}

/** Lists the members by role. One that still votes in `outgoing` is not a learner yet. */
function confOf(roles: Roles, outgoing: readonly NodeId[] = [], autoLeave = false): ConfResult {
  const having = (role: MemberRole): NodeId[] => sorted(roles.keys()).filter((id) => roles.get(id) === role);
  const conf: ConfState = {
    voters: having('voter'),
    votersOutgoing: sorted(outgoing),
    learners: having('learner').filter((id) => !outgoing.includes(id)),
    learnersNext: having('learner').filter((id) => outgoing.includes(id)),
    autoLeave,
  };
  return conf.voters.length > 0 ? { ok: true, conf } : invalid('noVoters');
}

function invalid(problem: ConfProblem): ConfResult {
  return { ok: false, problem };
}
