import type { ConfEdit } from './conf-edit.js';
import type { MemberState } from './membership-policy.js';

/** Why the cluster would have no working majority after an edit, as a clause. Undefined if it would have one. */
export function whyNoQuorum(edit: ConfEdit, members: readonly MemberState[]): string | undefined {
  const voters = members.filter((member) => votesAfter(edit, member));
  if (voters.length === 0) return 'it is the last voter';
  const down = voters.filter(({ healthy }) => !healthy).map(({ name }) => `'${name}'`);
  const up = voters.length - down.length;
  if (2 * up > voters.length) return undefined;
  return `the cluster would lose its quorum: only ${up} of the remaining ${voters.length} voters respond (down: ${down.join(', ')})`;
}

/** Whether a member gains or loses its vote. */
export function changesVoters(edit: ConfEdit, members: readonly MemberState[]): boolean {
  return members.some((member) => member.voter !== votesAfter(edit, member));
}

function votesAfter({ write = [], remove = [] }: ConfEdit, member: MemberState): boolean {
  return !remove.includes(member.id) && (write.find(({ id }) => id === member.id) ?? member).voter;
}
