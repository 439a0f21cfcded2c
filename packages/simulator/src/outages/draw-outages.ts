import { SeededRandom } from '@coterie/raft/testing';
import { drawParameters, type SimOptions, type SimParameters } from '../sim-swarm.js';
import { outageKinds, type OutageParameters } from './outage-parameters.js';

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
