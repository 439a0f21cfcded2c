import type { Kv } from '@coterie/kv';
import { runUntil } from '../run-until.js';
import type { SimReport } from '../sim-report.js';
import { drawParameters } from '../sim-swarm.js';
import { bulkMsMax, smallPutMsMax } from './bounds.js';
import { CapacitiesWorld } from './capacities-world.js';
import { drawCapacities, type Capacities } from './draw-capacities.js';

/** The default of the recipes' sessions. */
const leaseTtlMs = 10_000;
const runMsMax = 3_600_000;

/**
 * Runs bulk work on slow links and disks, which must only make things slower.
 *
 * Members and clients write a burst, sometimes beside a join with a snapshot or a backup. Each process holds a lease
 * and reads. A seed fails if:
 *
 * - a member loses its leader, a lease is lost, or a call fails;
 * - a small put or the bulk work exceeds its bound in `bounds.ts`;
 * - resends add more than a quarter to the bytes.
 */
export async function runCapacities(seed: number, choice: Partial<Capacities>): Promise<SimReport> {
  const capacities = { ...drawCapacities(seed), ...choice };
  const world = new CapacitiesWorld(seed, capacities);
  const run = new CapacitiesRun(world);
  let done = false;
  void run.attempt('the run', run.perform()).then(() => (done = true));
  if (!(await runUntil(world, () => done, runMsMax)) && world.problems.length === 0) world.report('the run is stuck');
  const { acked, reads } = run;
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
    unknown: 0,
    reads,
    leaderChanges: 0,
    entries: state?.index ?? 0,
    counts: world.counts.all,
  };
}

class CapacitiesRun {
  acked = 0;
  reads = 0;
  #busy = true;

  constructor(readonly world: CapacitiesWorld) {}

  async attempt(what: string, call: Promise<unknown>): Promise<void> {
    await call.catch((error: unknown) => this.world.report(`${what} failed: ${String(error)}`));
  }

  async perform(): Promise<void> {
    const { world } = this;
    const { drawn, time, traffic } = world;
    const stores = await this.#form();
    const leader = world.members.findIndex(({ status }) => status.role === 'leader');
    await this.#preload(stores.get(leader)!);
    world.formed = true;
    const applications = [...stores].map(([at, kv]) => this.attempt(`process ${at}`, this.#application(at, kv)));
    await world.sleep(3_000);

    const [startMs, value] = [time.now, 'v'.repeat(drawn.valueBytes)];
    traffic.first = traffic.again = 0;
    const burst = (at: number): Promise<unknown> =>
      Promise.all(Array.from({ length: drawn.values }, (_, n) => stores.get(at)!.put(`${at}/${n}`, value)));
    const [backup] = await Promise.all([
      drawn.backup ? this.#backup(leader) : 0,
      drawn.join && world.start(drawn.members.length - 1),
      ...drawn.writers.map((at) => this.attempt(`the burst of process ${at}`, burst(at))),
    ]);
    this.acked += drawn.values * drawn.writers.length;
    const [tookMs, allowedMs] = [time.now - startMs, bulkMsMax(drawn, leader, { join: world.snapshotBytes, backup })];
    if (tookMs > allowedMs) world.report(`bulk work took ${Math.round(tookMs)} of ${Math.round(allowedMs)} ms`);
    // A member that has fallen behind loses its lease only later.
    await world.sleep(leaseTtlMs);
    this.#busy = false;
    await Promise.all(applications);
    if (traffic.again > traffic.first / 4) world.report(`resends added ${traffic.again} to ${traffic.first} bytes`);
    if (drawn.join && world.counts.of('snapshot') === 0) world.report('the join needed no snapshot');
  }

  /** Starts all processes but the member that joins later. */
  async #form(): Promise<ReadonlyMap<number, Kv>> {
    const { machines, drawn } = this.world;
    const present = [...machines.keys()].filter((at) => !drawn.join || at !== drawn.members.length - 1);
    return new Map(await Promise.all(present.map(async (at) => [at, await this.world.start(at)] as const)));
  }

  /** Stores what a backup or a snapshot copies. For a snapshot, the leader must also release the start of its log. */
  async #preload(kv: Kv): Promise<void> {
    const { drawn, machines } = this.world;
    const value = 'v'.repeat(1_000_000);
    for (const machine of machines) machine.unlimited = true;
    for (let n = 0; n < (drawn.join ? 37 : drawn.backup ? 4 : 0); n++) await kv.put(`old/${n % 4}`, value);
    await this.world.sleep(3_000);
    for (const machine of machines) machine.unlimited = false;
  }

  /** Each process holds a lease and reads. One that does not write the burst also makes small puts. */
  async #application(at: number, kv: Kv): Promise<void> {
    const { world } = this;
    const { time, drawn } = world;
    await world.sleep(100 * at);
    const lease = await kv.lease({ ttlMs: leaseTtlMs });
    lease.signal.addEventListener('abort', () => world.report(`process ${at} has lost its lease`));
    const repeat = async (call: () => Promise<unknown>): Promise<void> => {
      while (this.#busy) await Promise.all([call(), world.sleep(150 * world.machines.length)]);
    };
    const put = async (): Promise<void> => {
      const startMs = time.now;
      await kv.put(`small/${at}`, 'v');
      this.acked++;
      const [tookMs, allowedMs] = [Math.round(time.now - startMs), Math.round(smallPutMsMax(drawn))];
      if (tookMs > allowedMs) world.report(`a small put of process ${at} took ${tookMs} of ${allowedMs} ms`);
    };
    const get = (): Promise<unknown> => kv.get(`small/${at}`).then(() => this.reads++);
    await Promise.all([repeat(get), !drawn.writers.includes(at) && repeat(put)]);
  }

  /** @returns its size */
  async #backup(member: number): Promise<number> {
    const link = await this.world.dial(this.world.drawn.members.length, member);
    const stream = link.engine.backup!({ consistency: 'linearizable' });
    let bytes = 0;
    for (let pieces = await stream.next(); pieces !== undefined; pieces = await stream.next())
      for (const piece of pieces) bytes += piece.length;
    link.close();
    this.world.counts.add('backup');
    return bytes;
  }
}
