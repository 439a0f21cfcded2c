import type { Kv } from '@coterie/kv';
import { runUntil } from '../run-until.js';
import type { SimReport } from '../sim-report.js';
import { drawParameters } from '../sim-swarm.js';
import { Application, leaseTtlMs } from './application.js';
import { bulkMsMax, commitMs, usualRoundMsMax } from './bounds.js';
import { CapacitiesWorld } from './capacities-world.js';
import type { Capacities } from './draw-capacities.js';
import { drawScenario, withoutSlowMinority } from './draw-scenario.js';

const runMsMax = 3_600_000;
/** The time for a member that was left behind to catch up. */
const recoveryMs = 600_000;
/** The rounds in which windows may still grow. */
const warmUpRounds = 2;

/**
 * Runs bulk work on slow links and disks, which must only make things slower.
 *
 * Members and clients write a burst, a steady load or periodic batches, sometimes beside a join with a snapshot or a
 * backup. Each process holds a lease and reads. A seed fails if:
 *
 * - a member loses its leader, or a process that `keepsUp` loses a lease or a call;
 * - a small put or the bulk work exceeds its bound in `bounds.ts`;
 * - resends add more than a quarter to the bytes;
 * - a slow minority slows the others;
 * - in the end, a process cannot write, or does not see every acknowledged put. Only this is required after an outage
 *   in the quorum.
 *
 * Each machine draws a link (5 Mbit/s to 10 Gbit/s, which its connections share), a round trip (0.2 to 150 ms) and a
 * disk (from 5 MB/s, with syncs of 0.1 to 50 ms). A burst has at most 90 MiB on all members together. A seed with a
 * slow minority runs again with those members as fast as the quorum's slowest. Its bulk writes and small puts may take
 * 1.5 times as long as in that run, plus 100 ms and two commits. Beside a follower's import, small puts are instead
 * compared with a run of the quorum alone.
 */
export async function runCapacities(seed: number, choice: Partial<Capacities>): Promise<SimReport> {
  const capacities = { ...drawScenario(seed, choice.kind), ...choice };
  const run = await perform(seed, capacities);
  const { world, applications } = run;
  world.counts.add(capacities.kind!);
  if (capacities.minority !== undefined && world.problems.length === 0) await compare(seed, run);
  const acked = applications.reduce((sum, { stored }) => sum + stored.length, 0);
  const reads = applications.reduce((sum, each) => sum + each.reads, 0);
  const state = world.members[0]?.replica?.machine.stateHash();
  return {
    seed,
    parameters: { ...drawParameters(seed, { members: capacities.members.length }), capacities },
    problems: world.problems,
    // The entries carry their times, so any difference in the schedule changes the state.
    eventHash: `${state?.chain}`,
    simulatedMs: world.time.now,
    operations: acked + reads,
    acked,
    unknown: world.unknown,
    reads,
    leaderChanges: world.leaderChanges,
    entries: state?.index ?? 0,
    counts: world.counts.all,
  };
}

async function perform(seed: number, capacities: Capacities): Promise<CapacitiesRun> {
  const world = new CapacitiesWorld(seed, capacities);
  const run = new CapacitiesRun(world);
  let done = false;
  void run.attempt('the run', run.perform()).then(() => (done = true));
  if (!(await runUntil(world, () => done, runMsMax)) && world.problems.length === 0) world.report('the run is stuck');
  return run;
}

async function compare(seed: number, run: CapacitiesRun): Promise<void> {
  const { drawn } = run.world;
  const control = await perform(seed, withoutSlowMinority(drawn));
  for (const problem of control.world.problems) run.world.report(`without a slow minority, ${problem}`);
  const allowed = (ms: number): number => 1.5 * ms + 100 + 2 * commitMs(control.world.drawn);
  run.limit('beside a slow minority, bulk writes', run.bulkMs, allowed(control.bulkMs));
  // A follower's acknowledgements wait behind its own upload. The control hides that, because it has a spare follower.
  const needsSpare = run.smallPutMs > allowed(control.smallPutMs) && drawn.writers.some((at) => isFollower(drawn, at));
  const { smallPutMs } = needsSpare ? await perform(seed, quorumAlone(drawn)) : control;
  run.limit('beside a slow minority, small puts', run.smallPutMs, allowed(smallPutMs));
}

const isFollower = ({ members }: Capacities, at: number): boolean => at > 0 && at < members.length;

/** The same run without the minority, whose members are the last ones. */
function quorumAlone(drawn: Capacities): Capacities {
  const { members, writers, minority = [] } = drawn;
  return {
    ...drawn,
    members: members.slice(0, members.length - minority.length),
    writers: writers.map((at) => (at < members.length ? at : at - minority.length)),
    learners: 0,
    minority: [],
    outage: undefined,
  };
}

function percentile(values: readonly number[], share: number): number {
  return values.toSorted((a, b) => a - b)[Math.floor(share * values.length)] ?? 0;
}

class CapacitiesRun {
  applications: readonly Application[] = [];
  /** The 95th percentiles of the rounds of bulk writes, and of the small puts beside them. */
  bulkMs = 0;
  smallPutMs = 0;

  constructor(readonly world: CapacitiesWorld) {}

  async attempt(what: string, call: Promise<unknown>): Promise<void> {
    await call.catch((error: unknown) => this.world.report(`${what} failed: ${String(error)}`));
  }

  limit(what: string, tookMs: number, allowedMs: number): void {
    if (tookMs > allowedMs) this.world.report(`${what} took ${Math.round(tookMs)} of ${Math.round(allowedMs)} ms`);
  }

  async perform(): Promise<void> {
    const { world } = this;
    const { drawn, time, traffic, machines } = world;
    const { blocked, outage } = drawn;
    const leader = await this.#form();
    await this.#preload(this.applications[leader]!.kv);
    world.formed = true;
    const running = this.applications.map((each) => this.attempt(`process ${each.at}`, each.run()));
    if (blocked !== undefined) time.schedule(1_500, () => machines[blocked.machine]!.loop.block(blocked.sliceMs));
    await world.sleep(3_000);

    const startMs = time.now;
    traffic.first = traffic.again = 0;
    if (outage !== undefined)
      for (const at of outage.machines) time.schedule(outage.afterMs, () => machines[at]!.suffer(outage));
    await this.#bulkWork(leader);
    const endMs = time.now;
    // A member that has fallen behind loses its lease only later.
    await world.sleep(leaseTtlMs);
    for (const each of this.applications) each.stop();
    await Promise.all(running);
    this.#measure(startMs, endMs);
    if (outage === undefined && traffic.again > traffic.first / 4)
      world.report(`resends added ${traffic.again} to ${traffic.first} bytes`);
    const snapshots = world.counts.of('snapshot');
    if (drawn.join && snapshots === 0) world.report('the join needed no snapshot');
    if (drawn.minority !== undefined && snapshots > 0) world.report('a snapshot spoils the comparison');
    await this.#checkRecovery();
  }

  /** Starts all processes but the member that joins later. @returns the leader */
  async #form(): Promise<number> {
    const { world } = this;
    const { machines, drawn, members } = world;
    const present = [...machines.keys()].filter((at) => !drawn.join || at !== drawn.members.length - 1);
    this.applications = await Promise.all(present.map(async (at) => new Application(world, at, await world.start(at))));
    const { node } = members[0]!.replica!;
    while (drawn.lagBytes === undefined && !node.isLeader) {
      node.transferLeadership(node.status().id);
      await world.sleep(1_000);
    }
    return members.findIndex(({ status }) => status.role === 'leader');
  }

  async #bulkWork(leader: number): Promise<void> {
    const { world } = this;
    const { drawn, time } = world;
    const startMs = time.now;
    const writers = this.applications.filter(({ at }) => drawn.writers.includes(at));
    const writing = writers.map((each) => each.writeBulk());
    const [backup] = await Promise.all([
      drawn.backup ? this.#backup(leader) : 0,
      drawn.join && world.start(drawn.members.length - 1),
      ...writing.filter((_, n) => writers[n]!.keepsUp),
    ]);
    if (drawn.rounds === undefined)
      this.limit('bulk work', time.now - startMs, bulkMsMax(drawn, leader, { join: world.snapshotBytes, backup }));
    await Promise.all(writing);
  }

  #measure(startMs: number, endMs: number): void {
    const judged = this.applications.filter((each) => each.keepsUp);
    const puts = judged.flatMap((each) => each.smallPuts).filter((put) => put.endMs > startMs && put.startMs < endMs);
    const putsMs = puts.map((put) => put.endMs - put.startMs);
    const roundsMs = judged.flatMap((each) => each.roundsMs);
    const warmMs = judged.flatMap((each) => each.roundsMs.slice(warmUpRounds));
    this.smallPutMs = percentile(putsMs, 0.95);
    this.bulkMs = percentile(roundsMs, 0.95);
    this.limit('the median round', percentile(warmMs, 0.5), usualRoundMsMax(this.world.drawn));
  }

  async #checkRecovery(): Promise<void> {
    const stored = this.applications.flatMap((each) => each.stored);
    const check = async ({ at, kv }: Application): Promise<void> => {
      await kv.put(`last/${at}`, 'v', { timeoutMs: recoveryMs });
      if (at >= this.world.drawn.members.length) return;
      const { entries } = await kv.range({ all: true }, { keysOnly: true, limit: 100_000, timeoutMs: recoveryMs });
      const missing = new Set(stored);
      for (const { key } of entries) missing.delete(key);
      if (missing.size > 0) this.world.report(`member ${at} lacks ${missing.size} acknowledged keys`);
    };
    await Promise.all(this.applications.map(check));
  }

  /** Stores what a backup or a snapshot copies. For a snapshot, the leader must also release the start of its log. */
  async #preload(kv: Kv): Promise<void> {
    const { drawn, machines } = this.world;
    // Below the narrowest window, or the members would remember a speed that their machines do not have.
    const value = 'v'.repeat(125_000);
    for (const machine of machines) machine.unlimited = true;
    for (let n = 0; n < 8 * (drawn.join ? 37 : drawn.backup ? 4 : 0); n++) await kv.put(`old/${n % 32}`, value);
    await this.world.sleep(3_000);
    for (const machine of machines) machine.unlimited = false;
  }

  /** @returns its size */
  async #backup(member: number): Promise<number> {
    const link = await this.world.dial(this.world.drawn.members.length, member);
    const stream = link.engine.backup({ consistency: 'linearizable' });
    let bytes = 0;
    for (let pieces = await stream.next(); pieces !== undefined; pieces = await stream.next())
      for (const piece of pieces) bytes += piece.length;
    link.close();
    this.world.counts.add('backup');
    return bytes;
  }
}
