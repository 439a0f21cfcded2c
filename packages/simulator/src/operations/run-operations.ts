import { newestFeatureLevel } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { ClientHistory } from '../clients/client-history.js';
import { wholeRange } from '../clients/requests.js';
import { ClientFaults } from '../faults/client-faults.js';
import { NetworkFaults } from '../faults/network-faults.js';
import { states } from '../member-states.js';
import { runUntil } from '../run-until.js';
import { reportOf, type SimReport } from '../sim-report.js';
import type { SimOptions } from '../sim-swarm.js';
import { Application, applicationCounts, writtenPrefix, type Tally } from './application.js';
import { MemberCrashes } from './crashes.js';
import { drawOperations } from './draw-operations.js';
import { OperationsWorld } from './operations-world.js';
import { Runbooks } from './runbooks.js';
import { retryMs, Steps } from './steps.js';

/** Faults end with the runbook, or after this long. */
const faultsMs = 15_000;
/** Without faults, a runbook and each of the checks after it must end within this time. */
const convergeMs = 60_000;
/** This client can reach only one member. */
const confined = 'r0';

/**
 * One seed of the operations world: one runbook after another under faults, each followed by the checks.
 *
 * A report starts with the name of the check that failed:
 *
 * - `quorum`: no runbook empties the disks of most voters.
 * - `token`: fencing tokens rise, also across restores and recoveries. A cluster's lock has one holder.
 * - `early expiry`: no key expires before its TTL, and no lock while `held` is true.
 * - `stuck`, `client`: without faults, a runbook ends with every member ready. Each client then writes, and its watch
 *   shows that.
 * - `lost write`: every member has the acknowledged writes, including those of the backup or survivor.
 * - `watch`: a watch skips no acknowledged write, and never continues in another history.
 * - `two clusters`: only a restore or a recovery starts another cluster.
 * - `offline tool`, `stopped`: an interrupted tool succeeds when it is run again, and no member fails.
 * - `election safety`, `states differ`: each cluster has one leader per term, and equal states.
 */
export async function runOperations(seed: number, options: SimOptions): Promise<SimReport> {
  const world = new OperationsWorld(seed, drawOperations(seed, options));
  world.counts.clear();
  const schedule = new Schedule(world, new SeededRandom(seed ^ 0x09e7));
  await schedule.run();
  const report = reportOf(seed, world, new ClientHistory());
  const { all } = world.histories;
  return {
    ...report,
    ...schedule.tally,
    leaderChanges: all.reduce((sum, { leaders }) => sum + leaders.size, 0),
    entries: all.reduce((sum, history) => sum + history.states.size, 0),
  };
}

/** The order of a run's runbooks, faults and liveness checks. */
class Schedule {
  readonly tally: Tally = { operations: 0, acked: 0, unknown: 0, reads: 0 };
  readonly #world: OperationsWorld;
  readonly #random: SeededRandom;
  readonly #steps: Steps;
  readonly #runbooks: Runbooks;
  readonly #applications = new Map<string, Application>();
  #reachable = '';

  constructor(world: OperationsWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    this.#steps = new Steps(world, random);
    this.#runbooks = new Runbooks(world, this.#steps, random);
    world.counts.declare([...applicationCounts, 'member crashed at a step', 'leader lost during a burst']);
    world.remotes.reaches = (client, member) => client !== confined || member === this.#reachable;
  }

  async run(): Promise<void> {
    const world = this.#world;
    const { firstLevel, runbooks, burst } = world.operations;
    void this.#superviseClients();
    await this.#follow('bootstrap');
    if (firstLevel < newestFeatureLevel) {
      if (this.#random.chance(0.5)) await this.#follow('replaceDisks');
      await this.#follow('upgrade');
    }
    const endMs = world.time.now + world.parameters.simulatedMs;
    while (world.time.now < endMs && world.problems.length === 0) await this.#follow(this.#random.pick(runbooks));
    // It comes last, because every later snapshot would carry its values.
    if (!burst || world.problems.length > 0) return;
    await this.#finish('client: a burst', this.#burst());
    await this.#check('a burst');
  }

  async #superviseClients(): Promise<void> {
    const world = this.#world;
    for (;;) {
      const { members } = this.#steps;
      if (members.length > 0 && !members.includes(this.#reachable)) this.#reachable = this.#random.pick(members);
      for (const host of world.remotes.alive)
        if (this.#applications.get(host.name)?.host !== host)
          this.#applications.set(host.name, new Application(world, host, this.#random, this.tally));
      await world.sleep(200);
    }
  }

  async #follow(runbook: keyof Runbooks): Promise<void> {
    const world = this.#world;
    if (world.problems.length > 0) return;
    const { families } = world.parameters;
    const faults = [
      MemberCrashes,
      ...(families.includes('network') ? [NetworkFaults] : []),
      ...(families.includes('clients') ? [ClientFaults] : []),
    ].map((Family) => new Family(world, this.#random, Infinity));
    world.note(runbook);
    for (const family of faults) family.start();
    const work = this.#runbooks[runbook]();
    await this.#runs(work, faultsMs);
    for (const family of faults) family.stop();
    await this.#finish(`stuck: ${runbook}`, work);
    await this.#check(runbook);
  }

  /** The leader hangs and then dies, while the writes that a follower forwarded to it fill a client's send window. */
  async #burst(): Promise<void> {
    const world = this.#world;
    // A client's window starts small, and only grows while it is used.
    this.#steps.pending = 'the first large writes';
    await this.#applications.get(confined)!.burst();
    const { leader } = world;
    if (leader === undefined) return;
    leader.process.pause('leap');
    const burst = this.#applications.get(confined)!.burst();
    this.#steps.pending = 'the large writes';
    await world.sleep(this.#random.nextInt(world.parameters.options.electionTimeoutMs));
    world.die(leader.name, 'kill');
    world.counts.add('leader lost during a burst');
    await burst;
  }

  /** Without faults, every client writes and sees its write, and every member has all acknowledged writes. */
  async #check(after: string): Promise<void> {
    for (const { name } of this.#world.remotes.alive)
      await this.#finish(`client: after ${after}, the check`, this.#checkClient(name));
    for (const name of this.#steps.members)
      await this.#finish(`stuck: after ${after}, the check`, this.#checkWrites(name));
  }

  async #checkClient(name: string): Promise<void> {
    const world = this.#world;
    this.#steps.pending = `a write of ${name}`;
    await world.until(() => this.#applications.get(name)?.host.dead === false);
    const application = this.#applications.get(name)!;
    let written: { value: Awaited<ReturnType<Application['write']>> } | undefined;
    while (written?.value.history !== world.histories.current) {
      await world.sleep(retryMs);
      written = await world.attempt(application.host, application.write());
    }
    const { revision } = written.value;
    this.#steps.pending = `revision ${revision} in the watch of ${name}`;
    await world.until(() => application.watched >= revision);
  }

  async #checkWrites(name: string): Promise<void> {
    const expected = [...this.#world.histories.current.writes];
    const range = { start: writtenPrefix, end: `${writtenPrefix}~` };
    await this.#steps.ready(name);
    const { entries } = await this.#steps.call('a read', [name], ({ engine }) =>
      engine.range({ ...wholeRange, range, consistency: 'linearizable', keysOnly: true }, {}),
    );
    const found = new Map(entries.map(({ key, modRevision }) => [key, modRevision]));
    const lost = expected.find(([key, revision]) => found.get(key) !== revision);
    if (lost !== undefined) this.#world.report(`lost write: ${name} lacks ${lost[0]} of revision ${lost[1]}`);
    this.tally.reads++;
  }

  async #finish(what: string, work: Promise<void>): Promise<void> {
    const world = this.#world;
    if ((await this.#runs(work, convergeMs)) || world.problems.length > 0) return;
    const problems = world.alive.flatMap(({ name, engine }) =>
      (engine.status.problems ?? []).map(({ message }) => `; ${name} reports: ${message}`),
    );
    const state = states(world) + problems.join('');
    world.report(`${what} waits for ${this.#steps.pending}, ${convergeMs} ms after the faults (${state})`);
  }

  /** @returns whether the work ended in time */
  #runs(work: Promise<void>, ms: number): Promise<boolean> {
    let done = false;
    work.then(
      () => (done = true),
      (error: unknown) => this.#world.report(`the operator fails: ${String(error)}`),
    );
    return runUntil(this.#world, () => done, ms);
  }
}
