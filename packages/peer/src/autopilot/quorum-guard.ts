import { responds, type Observed, type Step } from './observed.js';

/** Whether a majority of the voters responds both before and after the step. A joint change needs both. */
export function keepsQuorum(members: readonly Observed[], { promote = [], demote = [], remove = [] }: Step): boolean {
  const hasQuorum = (voters: readonly Observed[]): boolean => voters.filter(responds).length > voters.length / 2;
  const retired = new Set([...demote, ...remove]);
  const before = members.filter(({ voter }) => voter);
  const after = members.filter(({ id, voter }) => promote.includes(id) || (voter && !retired.has(id)));
  return hasQuorum(before) && hasQuorum(after);
}
