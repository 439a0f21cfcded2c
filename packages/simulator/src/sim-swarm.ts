import { completeNodeOptions, type CoreConfig, type NodeOptions } from '@coterie/raft';
import { SeededRandom } from '@coterie/raft/testing';
import type { IntegrityOptions } from '@coterie/peer/parts';
import type { Capacities } from './capacities/draw-capacities.js';
import type { ChannelParameters } from './channels/draw-channels.js';
import { familyNames, type DrillName, type FamilyName } from './faults/fault-names.js';
import type { MembershipParameters } from './membership/membership-parameters.js';
import type { OperationsParameters } from './operations/operations-parameters.js';
import type { OutageParameters } from './outages/outage-parameters.js';
import { recipeNames, type RecipeName } from './recipes/recipe-names.js';
import type { Sequence } from './sequences/sequence.js';

/** The parameters of one run. Those that the caller does not set are drawn from the seed. */
export interface SimParameters {
  readonly members: number;
  /** How many listed members start late, which delays the bootstrap. */
  readonly lateMembers: number;
  /** The length of the phase with faults. */
  readonly simulatedMs: number;
  readonly clients: number;
  /** The longest sleep of a client between two operations. Each client draws its own, up to this. */
  readonly paceMs: number;
  /** Remote client processes, which have no replica and run the same clients as members. */
  readonly remotes: number;
  /** Clients that grant leases and attach keys to them. */
  readonly leaseClients: number;
  /** Clients that use locks, elections, barriers and jobs. */
  readonly recipeClients: number;
  /** Which recipes; usually all. */
  readonly recipesUsed: readonly RecipeName[];
  /** The most editors that change the live configuration at once; 0 turns that workload off. */
  readonly configEditors: number;
  readonly options: NodeOptions;
  readonly core: Partial<CoreConfig>;
  readonly checkpointBytes: number;
  readonly checkpointBatchBytes: number;
  readonly segmentBytes: number;
  /** The most frames in flight on one link. */
  readonly linkFrames: number;
  readonly snapshotChunkBytes: number;
  /** The buffer of one watch, for a slow reader. */
  readonly watchBytes: number;
  /** Steps of delivering changes to watches per event-loop iteration. */
  readonly watchSteps: number;
  /** How often state hashes are recorded, and how fast the disk is scrubbed. */
  readonly integrity: IntegrityOptions;
  /** Each member's leader priority, or 0 for no preference. */
  readonly leaderPriorities: readonly number[];
  /**
   * If the last listed member starts before this time, it holds the feature level back. The cluster then upgrades in
   * the middle of a run, or never. Usually 0.
   */
  readonly heldMs: number;
  /** Whether members tie log time to their machines' clocks, and so count outages. */
  readonly anchors: boolean;
  /** The enabled fault families. */
  readonly families: readonly FamilyName[];
  /** Mean time between attempts to damage stored data. Left out: the family draws it, and is often off. */
  readonly damageEveryMs?: number;
  /** The drills that run repeatedly alongside them. Usually none. */
  readonly drills: readonly DrillName[];
  /** Mean time from the end of a drill to the next. */
  readonly drillEveryMs: number;
  /** Set in the membership world. */
  readonly membership?: MembershipParameters;
  /** Set in the operations world. */
  readonly operations?: OperationsParameters;
  /** Set in the capacities world, which uses no other parameter. */
  readonly capacities?: Capacities;
  /** Set in the channels world, which uses no other parameter. */
  readonly channels?: ChannelParameters;
  /** Set in the outages world. */
  readonly outages?: OutageParameters;
}

/**
 * The parameters of a run. Omitted ones are drawn from the seed, as are omitted fields of `options` and `core`. If
 * `simulatedMs` is omitted, `meanMs` is its mean over many seeds; default 60,000.
 */
export interface SimOptions extends Partial<
  Omit<SimParameters, 'options' | 'core' | 'membership' | 'operations' | 'capacities' | 'channels' | 'outages'>
> {
  readonly meanMs?: number;
  /** Adds recipe clients. Default false, unless `recipeClients` is set. */
  readonly recipes?: boolean;
  /** Runs the live configuration workload. Default false, unless `configEditors` is set. */
  readonly config?: boolean;
  readonly options?: Partial<NodeOptions>;
  readonly core?: Partial<CoreConfig>;
  /** Runs the membership world, in which members join and leave. Omitted fields are drawn from the seed. */
  readonly membership?: Partial<MembershipParameters>;
  /** Runs the operations world, in which an operator follows the runbooks. Omitted fields are drawn from the seed. */
  readonly operations?: Partial<OperationsParameters>;
  /** Runs the capacities world: slow links, disks and event loops. No other option applies. */
  readonly capacities?: Partial<Capacities>;
  /** Runs the channels world: publish and subscribe under faults. No other option applies. */
  readonly channels?: Partial<ChannelParameters>;
  /** Runs the outages world: lost quorums and wrong clocks. Omitted fields are drawn from the seed. */
  readonly outages?: Partial<OutageParameters>;
  /** Runs this sequence of runbook steps, or the seed's sequence of this length. No other option applies. */
  readonly sequence?: Sequence | number;
}

const defaultMeanMs = 60_000;
const defaultDrillEveryMs = 2000;
const kib = 1024;

/**
 * Stored data may be damaged only while all members run and agree, which is rare under all faults together. So this
 * share of the clusters that can survive damage runs without the faults that stop members or break links.
 */
const damageShare = 0.2;
const damageWorld = { families: ['garbage', 'damage', 'setBacks', 'clients'], damageEveryMs: 2000 } as const;
/** Such a cluster completes far more operations per simulated second, so its run is short and its clients pause. */
const damageWorldMaxMs = 120_000;
const damageWorldPaceMs = 500;

/**
 * Draws a run. Limits are mostly tiny, so that a short run rolls segments over, checkpoints, releases the log, fills
 * windows and sends snapshots. Sometimes they are production's, to find bugs that occur only without pressure (swarm
 * testing, Groce et al. 2012).
 *
 * Clients that never sleep do an hour's work in a minute. Their runs are shorter, so that real time is spent on many
 * different worlds.
 */
export function drawParameters(seed: number, choice: SimOptions = {}): SimParameters {
  const random = new SeededRandom(Math.imul(seed, 0x9e3779b1) ^ 0x5a17);
  const members = random.pick([1, 2, 3, 3, 3, 3, 3, 5, 5, 7]);
  const paceMs = random.pick([5, 100, 500, 700, 700, 700, 1000, 1000]);
  // 0.2 to 2.2 times the mean, which keeps the overall mean about right.
  const length = paceMs === 5 ? 0.1 : paceMs === 100 ? 0.4 : 0.2 + 2 * random.next();
  const simulatedMs = Math.max(1000, Math.round((choice.meanMs ?? defaultMeanMs) * length));
  const drawn = {
    members,
    lateMembers: random.chance(0.1) ? 1 + random.nextInt(2) : 0,
    simulatedMs,
    clients: random.pick([2, 4, 6]),
    paceMs,
    remotes: new SeededRandom(Math.imul(seed, 0x2c1b3c6d) ^ 0x4e30).pick([0, 1, 2, 2]),
    leaseClients: new SeededRandom(Math.imul(seed, 0xc2b2ae35) ^ 0x1ea5).pick([0, 1, 2, 3]),
    recipeClients: choice.recipes === true ? new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0x4ec1).pick([3, 5, 8]) : 0,
    configEditors: choice.config === true ? new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0xc0f1).pick([2, 3]) : 0,
    options: drawOptions(random, new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0x10e5)),
    core: {
      ...drawCore(random),
      maxUnappliedBytes: new SeededRandom(Math.imul(seed, 0x27d4eb2f) ^ 0x5a1f).pick([0, 2 * kib, 64 * kib, 192 << 20]),
    },
    checkpointBytes: random.pick([4, 8, 32, 128]) * kib,
    checkpointBatchBytes: new SeededRandom(Math.imul(seed, 0x27d4eb2f) ^ 0x4b17).pick([500, 2000, 4 << 20]),
    segmentBytes: random.pick([4, 4, 16, 64]) * kib,
    linkFrames: random.pick([5, 20, 200, 10_000, 10_000]),
    snapshotChunkBytes: random.pick([256, 4 * kib, 64 * kib]),
    watchBytes: new SeededRandom(Math.imul(seed, 0xc2b2ae35) ^ 0x3a7c).pick([256, 4 * kib, 4 << 20]),
    watchSteps: new SeededRandom(Math.imul(seed, 0xc2b2ae35) ^ 0x57e9).pick([1, 16, 256]),
    integrity: drawIntegrity(new SeededRandom(Math.imul(seed, 0x27d4eb2f) ^ 0x1d7e)),
    leaderPriorities: random.chance(0.3) ? Array.from({ length: members }, () => random.nextInt(3)) : [],
    heldMs: drawHold(new SeededRandom(Math.imul(seed, 0x85ebca6b) ^ 0x4e1d), simulatedMs),
    anchors: false,
    recipesUsed: recipeNames,
    families: familyNames,
    drills: [],
    drillEveryMs: defaultDrillEveryMs,
  };
  const damage = concentratesOnDamage(seed, choice.members ?? members, choice)
    ? {
        ...damageWorld,
        simulatedMs: Math.min(simulatedMs, damageWorldMaxMs),
        paceMs: Math.max(paceMs, damageWorldPaceMs),
      }
    : {};
  const {
    options,
    core,
    meanMs: _,
    recipes: _recipes,
    config: _config,
    membership: _membership,
    operations: _operations,
    outages: _outages,
    ...given
  } = choice;
  const chosen = Object.fromEntries(Object.entries(given).filter(([, value]) => value !== undefined));
  return {
    ...drawn,
    ...damage,
    ...chosen,
    options: { ...drawn.options, ...options },
    core: { ...drawn.core, ...core },
  };
}

function concentratesOnDamage(seed: number, members: number, { families }: SimOptions): boolean {
  if (members < 3 || families !== undefined) return false;
  return new SeededRandom(Math.imul(seed, 0x2c1b3c6d) ^ 0xda3a).chance(damageShare);
}

/** @param log a separate random source for the log's retention, so that it does not affect the other draws */
function drawOptions(random: SeededRandom, log: SeededRandom): NodeOptions {
  const electionTimeoutMs = random.pick([300, 1000, 1000, 1000, 3000]);
  return completeNodeOptions({
    electionTimeoutMs,
    heartbeatMs: electionTimeoutMs / random.pick([5, 10, 10]),
    entryCommands: random.pick([1, 2, 1024]),
    entryBytes: random.pick([256, 1 << 20]),
    queueBytes: random.pick([4 * kib, 16 << 20]),
    reads: random.pick([4, 100_000, 100_000]),
    snapshotTransferMs: random.pick([500, 5000, 600_000]),
    trailingEntries: log.pick([0, 0, 5, 50]),
    trailingBytes: log.pick([256, 16 << 20]),
    heldLogBytes: log.pick([4 * kib, 64 * kib, 256 << 20]),
    leaseReads: log.chance(0.4),
    leaseDriftPercent: 10,
    logMemoryBytes: log.pick([0, 2 * kib, 16 * kib, 4 << 20]),
  });
}

function drawHold(random: SeededRandom, simulatedMs: number): number {
  return random.chance(0.15) ? 1 + random.nextInt(simulatedMs) : 0;
}

function drawIntegrity(random: SeededRandom): IntegrityOptions {
  const scrub = { periodMs: random.pick([0, 3000, 20_000, 86_400_000]), bytesPerSecond: random.pick([1, 8 << 20]) };
  return { scrub, hashEvery: random.pick([4, 32, 32, 1024]) };
}

function drawCore(random: SeededRandom): Partial<CoreConfig> {
  return {
    maxAppendBytes: random.pick([1, 4 * kib, 1 << 20]),
    maxInflightMessages: random.pick([1, 3, 256]),
    maxInflightBytes: random.pick([4 * kib, 16 << 20]),
    maxUncommittedBytes: random.pick([16 * kib, 64 << 20]),
    maxCommittedBytes: random.pick([1, 4 * kib, 4 << 20]),
  };
}
