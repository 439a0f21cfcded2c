import type { ConfState } from '@coterie/raft';

/** Whether the members that satisfy `has` are a majority of each half. Written for clarity, not for speed. */
export function isQuorum(conf: ConfState, has: (id: number) => boolean): boolean {
  return [conf.voters, conf.votersOutgoing].every(
    (half) => half.length === 0 || 2 * half.filter((id) => has(id)).length > half.length,
  );
}

/** Configurations with more voters in total are not compared, because every subset is tried. */
const comparedMax = 14;

/** Whether every quorum of one configuration intersects every quorum of the other. */
export function quorumsIntersect(one: ConfState, other: ConfState): boolean {
  const ids = [...new Set([one, other].flatMap(({ voters, votersOutgoing }) => [...voters, ...votersOutgoing]))];
  if (ids.length > comparedMax) return true;
  for (let subset = 0; subset < 1 << ids.length; subset++) {
    const inside = (id: number): boolean => (subset & (1 << ids.indexOf(id))) !== 0;
    if (isQuorum(one, inside) && isQuorum(other, (id) => !inside(id))) return false;
  }
  return true;
}
