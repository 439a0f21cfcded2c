import { SeededRandom } from '@coterie/raft/testing';
import { drawParameters, type SimOptions, type SimParameters } from '../sim-swarm.js';
import { optionalActions, type MembershipParameters } from './membership-parameters.js';

export type MembershipRun = SimParameters & { readonly membership: MembershipParameters };

const faults: MembershipParameters['faults'] = ['crash', 'wipe', 'destroy', 'rollBack'];
const defaultMeanMs = 60_000;
const lightLoad = { clients: 2, paceMs: 400, lateMembers: 0, remotes: 0, leaseClients: 0, leaderPriorities: [] };

/**
 * Draws a run of the membership world. Each action and fault is off in some seeds (swarm testing). The clients are few
 * and the heartbeats slow, so that CPU time goes into membership changes.
 */
export function drawMembership(seed: number, choice: SimOptions): MembershipRun {
  const random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0x3e3b);
  const drawnTimeoutMs = random.pick([500, 1000, 1000]);
  const electionTimeoutMs = choice.options?.electionTimeoutMs ?? drawnTimeoutMs;
  const drawnFormation = random.pick(['static', 'static', 'static', 'dns', 'dns', 'service'] as const);
  const formation = choice.membership?.formation ?? drawnFormation;
  const isStatic = formation === 'static';
  const autopilot = {
    ...random.pick([
      { voters: undefined, minVoters: 3 },
      { voters: 3, minVoters: random.pick([1, 2, 3]) },
      { voters: 5, minVoters: 3 },
    ]),
    deadAfterMs: random.pick([3, 8]) * electionTimeoutMs,
  };
  const membership: MembershipParameters = {
    formation,
    founders: random.pick(isStatic ? [1, 1, 1, 2, 3, 3, 5] : [1, 2, 3, 3, 3, 3, 5]),
    autopilot: random.chance(isStatic ? 0.25 : 0.9) ? autopilot : undefined,
    joinTimeoutMs: random.pick([4, 4, 10]) * electionTimeoutMs,
    hostsMax: random.pick([4, 5, 6, 8]),
    actions: ['join', ...optionalActions.filter(() => random.chance(0.7))],
    actionEveryMs: random.pick([700, 1500, 3000]),
    faults: faults.filter(() => random.chance(0.7)),
    faultEveryMs: random.pick([2000, 5000, 10_000]),
    dnsViews: new SeededRandom(seed ^ 0xd25).pick(['correct', 'partial', 'faulty', 'faulty', 'split'] as const),
    ...choice.membership,
  };
  const split = formation === 'dns' && membership.dnsViews === 'split' && membership.founders <= 3;
  const simulatedMs = choice.simulatedMs ?? Math.round((choice.meanMs ?? defaultMeanMs) * (0.5 + random.next()));
  const chances = { network: 0.8, clocks: 0.3, disks: 0.2 };
  const parameters = drawParameters(seed, {
    ...lightLoad,
    simulatedMs,
    members: Math.max(
      split ? 2 * membership.founders + 1 : 0,
      membership.founders + (isStatic ? 0 : random.pick([0, 1, 2, 4])),
    ),
    heldMs: isStatic && random.chance(0.15) ? 1 + random.nextInt(Math.ceil(simulatedMs / 2)) : 0,
    families: (['network', 'clocks', 'disks'] as const).filter((name) => random.chance(chances[name])),
    integrity: { scrub: { periodMs: 0, bytesPerSecond: 1 }, hashEvery: 32 },
    ...choice,
    options: { electionTimeoutMs, heartbeatMs: electionTimeoutMs / 5, ...choice.options },
  });
  return { ...parameters, membership };
}
