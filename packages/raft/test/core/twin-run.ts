// Random inputs for twin cores: a random cluster, and between its steps the inputs that it lacks.
import type { RaftCore } from '../../src/core/core.js';
import type { Message } from '../../src/core/messages.js';
import type { CoreConfig } from '../../src/core/ready.js';
import { SeededRandom } from '../../src/testing/seeded-random.js';
import type { ClusterMember } from './cluster-member.js';
import { RandomCluster } from './random-cluster.js';
import { Difference, twinCore } from './twin-core.js';

const stepsPerSeed = 4_000;

function randomConfig(random: SeededRandom): Partial<CoreConfig> {
  const leases = random.chance(0.25);
  return {
    electionTicks: random.pick([4, 10, 30]),
    heartbeatTicks: random.pick([1, 1, 3]),
    preVote: random.chance(0.6),
    checkQuorum: leases || random.chance(0.6),
    stepDownOnRemoval: random.chance(0.5),
    maxAppendBytes: random.pick([1, 600, 1_500]),
    maxInflightMessages: random.pick([1, 2, 4, 40, 256]),
    maxInflightBytes: random.pick([1_500, 1 << 20]),
    maxUncommittedBytes: random.pick([8_000, 1 << 20]),
    maxUnappliedBytes: random.pick([1_000, 1 << 20]),
    leasePromiseMs: leases ? 100 : 0,
    tellsOfSnapshots: random.chance(0.5),
    slowLinks: random.chance(0.5),
    ...(random.chance(0.6) && { memoryBytes: random.pick([1, 2_000]) }),
  };
}

/** What a correct driver may do at any time. */
function extraInput(core: RaftCore, other: RaftCore, random: SeededRandom): void {
  const propose = () => core.propose([new Uint8Array(random.pick([0, 10, 500, 750]))]);
  random.pick<() => unknown>([
    propose,
    propose,
    () => Array.from({ length: random.chance(0.1) ? 45 : 3 }, propose),
    () => core.tick(),
    () => core.status().progress.forEach(({ next }) => core.fetched(next, [])),
    () => core.reportArriving(other.id),
    () => core.setFit(random.chance(0.9)),
    () => random.chance(0.1) && core.transferLeadership(0),
    () => core.reportSnapshot(other.id, random.chance(0.5)),
    () => core.learnCommit({ index: other.commit, term: other.termAt(other.commit)! }, other.term),
  ])();
}

/** What only a faulty member or driver does, with values close to the limits that the core checks. */
function faultyInput(core: RaftCore, from: number, random: SeededRandom): void {
  const near = (...values: number[]) => Math.max(0, random.pick(values) + random.nextInt(3) - 1);
  const { match = 0, next = 1 } = core.status().progress.find(({ id }) => id === from) ?? {};
  const index = () => near(match, next - 1, core.commit, core.firstIndex - 1, core.lastIndex);
  const term = () => near(0, core.term, core.termAt(index()) ?? 0);
  const hint = { ...(random.chance(0.9) && { rejectHint: index() }), ...(random.chance(0.8) && { logTerm: term() }) };
  const body = random.pick([
    { type: 'appendResponse', reject: true, index: index(), ...hint },
    { type: 'appendResponse', reject: true, index: next - 1, ...hint },
    { type: 'appendResponse', reject: false, index: index() },
    { type: 'heartbeatResponse', context: random.nextInt(20), promiseMs: near(100), priority: near(0) },
    { type: 'append', prevIndex: index(), prevTerm: term(), commit: 0, entries: [] },
    { type: random.pick(['vote', 'preVote']), lastIndex: index(), lastTerm: term(), transfer: random.chance(0.3) },
    { type: random.pick(['voteResponse', 'preVoteResponse']), reject: random.chance(0.5) },
  ]);
  core.step({
    group: 0,
    from,
    to: core.id,
    term: random.chance(0.9) ? core.term : near(core.term),
    ...body,
  } as Message);
}

/** The others go on without one member, which then needs entries from disk or a snapshot. */
function leaveBehind(cluster: RandomCluster, id: number, random: SeededRandom): void {
  const leader = cluster.leader();
  if (leader === undefined) return;
  cluster.deaf = id;
  for (let rounds = 2 + random.nextInt(4); rounds > 0; rounds--) {
    cluster.proposeOn(leader);
    cluster.calm(1, 4);
    if (random.chance(0.6)) leader.takeCheckpoint();
  }
  if (random.chance(0.5)) {
    // The leader may need a snapshot or a disk read for a member that has missed a quorum check.
    cluster.calm(random.pick([0, 8]), 2);
    leader.core.reportUnreachable(id);
    cluster.proposeOn(leader);
    leader.takeCheckpoint();
  }
  cluster.deaf = 0;
}

/** A disk read fails for a member that has been silent, often since before the last quorum check. */
function failReadForSilent(cluster: RandomCluster, id: number): void {
  const leader = cluster.leader();
  if (leader === undefined) return;
  cluster.deaf = id;
  for (let round = 0; round < 6; round++) {
    cluster.proposeOn(leader);
    cluster.calm(1, 3);
  }
  leader.core.reportUnreachable(id);
  cluster.proposeOn(leader);
  while (leader.hasFetches) leader.finishFetch(0);
  cluster.deaf = 0;
}

/** The leader goes on compacting before a snapshot is opened and while it is sent. The report of its end comes last. */
function sendSnapshotSlowly(cluster: RandomCluster, to: ClusterMember, random: SeededRandom): void {
  const leader = cluster.leader();
  if (leader === undefined) return;
  const compact = (rounds: number) => {
    for (let round = 0; round < rounds; round++) {
      cluster.proposeOn(leader);
      cluster.calm(1, 4);
      leader.takeCheckpoint();
    }
  };
  cluster.servedByHand = to.id;
  cluster.deaf = to.id;
  compact(2);
  cluster.deaf = 0;
  compact(1 + random.nextInt(3));
  if (leader.core.status().progress.some(({ id, state }) => id === to.id && state === 'snapshot')) {
    const snapshot = leader.snapshot();
    compact(random.nextInt(4));
    to.receiveSnapshot(snapshot, leader.id);
    cluster.calm(1, 4);
  }
  for (const { core } of cluster.members.values()) core.reportSnapshot(to.id, random.chance(0.7));
  cluster.servedByHand = 0;
}

/** Unchecked changes, which may be invalid for the configuration. They end a seed, as no cluster survives them. */
function applyAnyChanges(core: RaftCore, random: SeededRandom): void {
  const step = () => ({ op: random.pick(['addVoter', 'addLearner', 'remove'] as const), id: random.nextInt(5) });
  for (let n = 1; n <= 20; n++) {
    const transition = random.pick(['auto', 'auto', 'auto', 'implicit', 'explicit', 'forced'] as const);
    core.applyConfChange({ transition, steps: Array.from({ length: random.nextInt(4) }, step) }, 1e6 + n);
    core.tick();
    // The next change may shrink the quorum that this read waits for.
    core.readIndex(1e6 + n);
    core.ready();
  }
}

/** @returns the number of steps on which the cores agreed @throws Difference */
export function runTwins(Released: typeof RaftCore, seed: number): number {
  const random = new SeededRandom(seed);
  const isFaulty = random.chance(0.4);
  const traced = random.chance(0.5);
  const priorities = random.chance(0.3);
  const cluster = new RandomCluster({
    seed,
    voters: random.pick([1, 2, 3, 3, 3, 4, 5]),
    spares: random.nextInt(3),
    memberships: random.chance(0.6),
    removeLeaders: true,
    checked: !isFaulty,
    config: randomConfig(random),
    createCore: (init) =>
      twinCore(Released, { ...init, config: { ...init.config, leaderPriority: priorities ? init.id : 0 } }, traced),
  });
  const members = [...cluster.members.values()];
  const anyCore = () => random.pick(members).core;
  const mostlyLeader = () => (random.chance(0.7) ? cluster.leader()?.core : undefined) ?? anyCore();
  let steps = 0;
  try {
    for (; steps < stepsPerSeed; steps++) {
      const dice = random.next();
      if (dice < 0.04) extraInput(mostlyLeader(), anyCore(), random);
      else if (dice < 0.07 && isFaulty) faultyInput(mostlyLeader(), anyCore().id, random);
      else if (dice > 0.998) cluster.calm(cluster.leader() === undefined ? 12 : 1, 4);
      else if (dice > 0.996) leaveBehind(cluster, anyCore().id, random);
      else if (dice > 0.995) sendSnapshotSlowly(cluster, random.pick(members), random);
      else if (dice > 0.994) failReadForSilent(cluster, anyCore().id);
      else cluster.step();
    }
    for (const { core } of members) applyAnyChanges(core, random);
  } catch (error) {
    if (error instanceof Difference) throw new Difference(`seed ${seed}, step ${steps}: ${error.message}`);
    // Faulty inputs may break an invariant. Both cores have then thrown the same error.
    if (!isFaulty) throw new Error(`seed ${seed}, step ${steps}`, { cause: error });
  }
  return steps;
}
