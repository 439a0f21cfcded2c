import { mayVote } from '../network/member-intent.js';
import { votersMax } from '../options/value-checks.js';
import { holdsName } from './admission.js';
import type { ConfEdit } from './conf-edit.js';
import { arrived, isJoinExpired, isJoining, tookAddressOf, type TrackedMember } from './member-states.js';
import type { MembershipPolicy, MembershipStep } from './membership-policy.js';
import { whyNoQuorum } from './quorum-check.js';

/** The rules by which a leader changes the configuration on its own. */
export interface UpkeepRules {
  readonly policy: MembershipPolicy;
  readonly electionTimeoutMs: number;
  readonly joinTimeoutMs: number;
}

/** The next change that the leader makes without a request, if any. */
export function nextEdit(members: readonly TrackedMember[], rules: UpkeepRules, nowMs: number): ConfEdit | undefined {
  const older = (member: TrackedMember): readonly TrackedMember[] =>
    members.filter((m) =>
      m.name === member.name ? m.id < member.id : m.voter && !m.healthy && tookAddressOf(member, m),
    );
  for (const member of members) {
    const edit = member.voter ? undefined : replacement(member, older(member), rules);
    if (edit !== undefined && whyNoQuorum(edit, members) === undefined) return edit;
  }
  const settled = members.filter((member) => member.voter || older(member).length === 0);
  const { policy } = rules;
  const step = policy.next(settled, nowMs);
  const planned = step === undefined ? undefined : editOf(step, settled, policy);
  if (planned !== undefined && whyNoQuorum(planned, members) === undefined) return planned;
  const decided = settled.filter(
    (m) => (m.joining ?? m.returning) === true && m.caughtUp && policy.defers?.(m.id) !== true,
  );
  if (decided.length > 0) return { write: decided.map((member) => ({ ...member, ...arrived })) };
  const expired = members.filter((member) => isJoinExpired(member, rules.joinTimeoutMs));
  return expired.length > 0 ? { remove: expired.map(({ id }) => id) } : undefined;
}

/**
 * Swaps a learner that has caught up for the previous ids of its name, and for silent voters whose address it took. It
 * is one joint change, so a quorum never counts a member that has lost its vote with its disk.
 */
function replacement(
  learner: TrackedMember,
  older: readonly TrackedMember[],
  { electionTimeoutMs }: UpkeepRules,
): ConfEdit | undefined {
  if (older.length === 0) return undefined;
  // The previous member is back, so the learner is a duplicate.
  if (older.some(({ healthy }) => healthy)) return isJoining(learner) ? { remove: [learner.id] } : undefined;
  // A member of another name may be moving, so it gets as much time as one at another address.
  const holds = (m: TrackedMember): boolean =>
    holdsName(m, m.name === learner.name ? learner.url : '', electionTimeoutMs);
  if (!learner.caughtUp || older.some(holds)) return undefined;
  const voter = mayVote(learner) && older.some((member) => member.voter);
  return { basic: voter, write: [{ ...learner, ...arrived, voter }], remove: older.map(({ id }) => id) };
}

/** Undefined for a step that is empty, names an unknown member, promotes one that lags, or exceeds the voter limit. */
function editOf(
  step: MembershipStep,
  members: readonly TrackedMember[],
  policy: MembershipPolicy,
): ConfEdit | undefined {
  const { promote = [], demote = [], remove = [] } = step;
  const promoted = members.filter(({ id, caughtUp }) => promote.includes(id) && caughtUp);
  const demoted = members.filter(({ id }) => demote.includes(id));
  const removed = members.filter(({ id }) => remove.includes(id));
  const count = promote.length + demote.length + remove.length;
  if (count === 0 || promoted.length + demoted.length + removed.length !== count) return undefined;
  const voters = members.filter((m) => promoted.includes(m) || (m.voter && ![...demote, ...remove].includes(m.id)));
  if (voters.length > votersMax) return undefined;
  // A vote that is passed on is not missing when its member returns.
  const returning = (promote.length === 0 && demote.some((id) => policy.defers?.(id) === true)) || undefined;
  const write = [
    ...promoted.map((member) => ({ ...member, ...arrived, voter: true })),
    ...demoted.map((member) => ({ ...member, voter: false, returning })),
  ];
  return { basic: count === promote.length, write, remove };
}
