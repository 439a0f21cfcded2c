import { SeededRandom } from '@coterie/raft/testing';
import { drawParameters, type SimOptions, type SimParameters } from '../sim-swarm.js';

export const outageKinds = ['kill', 'reboot', 'power loss', 'shutdown', 'lost majority', 'partition'] as const;

export type OutageKind = (typeof outageKinds)[number];

/** The parameters of a run in the outages world. */
export interface OutageParameters {
  readonly rounds: number;
  readonly kinds: readonly OutageKind[];
  /** In each outage, a minority's wall clocks may go wrong in either direction, or all may fall behind. */
  readonly clocks: 'correct' | 'wrong minority' | 'slow boots';
  /** A member may stay down from one outage until the next. */
  readonly absences: boolean;
  /** Before an outage, a disk may be replaced, or a voter demoted. */
  readonly changes: boolean;
  /** The new leader may be killed before it serves. */
  readonly interruptions: boolean;
  /** A process may have no anchor. It then treats time as release 0.9.0 does. */
  readonly oldBuilds: boolean;
  /** Keys that are written together, in addition to a few in each round. */
  readonly burstKeys: number;
}

export function drawOutages(seed: number, options: SimOptions): SimParameters & { outages: OutageParameters } {
  const random = new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0x0a7e);
  const members = options.members ?? random.pick([2, 3, 3, 3, 4, 5, 5]);
  const outages: OutageParameters = {
    rounds: 5,
    kinds: [...outageKinds.filter(() => random.chance(0.5)), random.pick(outageKinds)],
    clocks: random.pick(['correct', 'correct', 'wrong minority', 'wrong minority', 'slow boots'] as const),
    absences: members > 2 && random.chance(0.5),
    changes: members > 2 && random.chance(0.3),
    interruptions: random.chance(0.5),
    oldBuilds: random.chance(0.2),
    burstKeys: random.pick([0, 0, 0, 1200]),
    ...options.outages,
  };
  const calm = { members, lateMembers: 0, heldMs: 0, remotes: 0, families: [], anchors: true };
  return { ...drawParameters(seed, { ...calm, ...options }), outages };
}
