import { featureLevels, newestFeatureLevel } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { drawParameters, type SimOptions, type SimParameters } from '../sim-swarm.js';
import { optionalRunbooks, type OperationsParameters } from './operations-parameters.js';

export type OperationsRun = SimParameters & { readonly operations: OperationsParameters };

const defaultMs = 20_000;
const kib = 1024;
const mib = 1024 * kib;
const remoteClientsOnly = { remotes: 3, paceMs: 1500, clients: 0, leaseClients: 0 };
/** The static world's tiny buffers would spend the CPU time on cutting large values into pieces. */
const largeBuffers = { segmentBytes: 64 * kib, snapshotChunkBytes: 64 * kib, linkFrames: 10_000 };

/** Draws a run of the operations world. Each runbook and kind of fault is off in some seeds (swarm testing). */
export function drawOperations(seed: number, choice: SimOptions): OperationsRun {
  const random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0x09e7);
  const drawnTimeoutMs = random.pick([500, 1000, 1000, 1000]);
  const electionTimeoutMs = choice.options?.electionTimeoutMs ?? drawnTimeoutMs;
  const drawnFounders = random.pick([1, 1, 3, 3, 3, 3, 3, 5]);
  const founders = choice.operations?.founders ?? drawnFounders;
  const operations: OperationsParameters = {
    founders,
    autopilot: random.chance(0.35),
    // An older build cannot grow a cluster of one.
    firstLevel: random.chance(0.25) && founders > 1 ? featureLevels.reach : newestFeatureLevel,
    runbooks: ['backup', random.pick(optionalRunbooks), ...optionalRunbooks.filter(() => random.chance(0.6))],
    crashChance: random.pick([0, 0.2, 0.5, 0.5]),
    burst: random.chance(0.12),
    ttlMs: random.pick([2000, 4000]),
    ...choice.operations,
  };
  const length = 0.5 + random.next();
  const parameters = drawParameters(seed, {
    simulatedMs: choice.meanMs === undefined ? defaultMs : Math.round(choice.meanMs * length),
    // One machine is spare.
    members: Math.max(3, founders) + 1,
    ...remoteClientsOnly,
    heldMs: 0,
    leaderPriorities: [],
    lateMembers: 0,
    families: (['network', 'clients'] as const).filter(() => random.chance(0.6)),
    integrity: { scrub: { periodMs: 0, bytesPerSecond: 1 }, hashEvery: 32 },
    ...largeBuffers,
    ...choice,
    options: { electionTimeoutMs, heartbeatMs: electionTimeoutMs / 5, queueBytes: 16 * mib, ...choice.options },
    core: { maxUncommittedBytes: 64 * mib, maxInflightBytes: 16 * mib, ...choice.core },
  });
  return { ...parameters, operations };
}
