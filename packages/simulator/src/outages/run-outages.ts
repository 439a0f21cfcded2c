import { SeededRandom } from '@coterie/raft/testing';
import { ClientHistory } from '../clients/client-history.js';
import { states } from '../member-states.js';
import { runUntil } from '../run-until.js';
import type { SimMember } from '../sim-member.js';
import { reportOf, type SimReport } from '../sim-report.js';
import type { SimOptions } from '../sim-swarm.js';
import { SimWorld } from '../sim-world.js';
import { drawOutages } from './draw-outages.js';
import { OutageFaults } from './outage-faults.js';
import type { OutageKind, OutageParameters } from './outage-parameters.js';
import { TtlLedger } from './ttl-ledger.js';

const waitLimitMs = 120_000;
const keysPerRound = 12;
const outagesMs = [500, 5000, 20_000, 30_000, 40_000];
/** It outlasts a write session. It is drawn only while no process runs, which costs no real time. */
const longOutageMs = 700_000;
/** What an anchor counts less after a reboot, and the time of a few commits. */
const marginMs = 1500;

/**
 * Runs one seed of the outages world. In each round, keys and leases are written, and the cluster loses its quorum and
 * gets it back. The checks are:
 *
 * - `early`: no key that was written under a correct clock expires before its TTL has passed in true time, while at
 *   most a minority's clocks are ahead. No outage is charged to a lease or a session, whatever the clocks.
 * - `late`: if the members have no reason for doubt, not even the first call after an outage sees an expired key.
 * - The default world's checks of the log, of log time and of leases.
 */
export async function runOutages(seed: number, options: SimOptions): Promise<SimReport> {
  const parameters = drawOutages(seed, options);
  const world = new SimWorld(seed, parameters);
  world.counts.clear();
  const run = new OutageRun(world, new SeededRandom(seed ^ 0x07a6), parameters.outages);
  await run.run();
  return { ...reportOf(seed, world, new ClientHistory()), ...run.tally, unknown: undefined };
}

class OutageRun {
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #parameters: OutageParameters;
  readonly #faults: OutageFaults;
  readonly #ledger: TtlLedger;
  readonly #electionMs: number;
  /** The member that stays down until the next outage has ended. */
  #absent: string | undefined;
  #lastKind: OutageKind | undefined;

  constructor(world: SimWorld, random: SeededRandom, parameters: OutageParameters) {
    this.#world = world;
    this.#random = random;
    this.#parameters = parameters;
    this.#faults = new OutageFaults(world, random, parameters);
    this.#ledger = new TtlLedger(world);
    this.#electionMs = world.parameters.options.electionTimeoutMs;
    world.counts.declare(['outage missed', 'voter demoted', 'disk lost']);
  }

  get tally(): TtlLedger['tally'] {
    return this.#ledger.tally;
  }

  async run(): Promise<void> {
    const { names, problems } = this.#world;
    for (const name of names) this.#faults.boot(name);
    await this.#settle();
    for (let round = 0; round < this.#parameters.rounds && problems.length === 0; round++) await this.#round();
    // Leases that have been charged would end now.
    await this.#pass(10_000);
  }

  async #round(): Promise<void> {
    const random = this.#random;
    const { changes, kinds } = this.#parameters;
    const mayChange = changes && this.#absent === undefined;
    if (mayChange && random.chance(0.4)) await this.#replaceDisk();
    const keys = await this.#writeKeys();
    await this.#pass(random.pick([0, 0, 100, 3000]));
    const demotes = mayChange && random.chance(0.4);
    if (demotes) await this.#demote();
    const kind = random.pick(kinds);
    await this.#outage(kind);
    const lookUps = this.#isBeyondDoubt(kind) ? this.#lookUp(keys) : undefined;
    this.#lastKind = kind;
    this.#absent = this.#parameters.absences && !demotes && random.chance(0.5) ? this.#pickAbsent() : undefined;
    this.#faults.end(this.#world.names.filter((name) => name !== this.#absent));
    await this.#settle();
    await lookUps?.();
  }

  /** A power loss may undo an anchor that was not synced, and a member that stays down does not write it again. */
  #isBeyondDoubt(kind: OutageKind): boolean {
    const { clocks, oldBuilds } = this.#parameters;
    const lostPower = kind === 'power loss' || (this.#absent !== undefined && this.#lastKind === 'power loss');
    return clocks === 'correct' && !oldBuilds && !lostPower;
  }

  #pickAbsent(): string {
    const name = this.#random.pick(this.#world.names);
    this.#world.counts.add('outage missed');
    this.#world.die(name, 'kill');
    return name;
  }

  async #writeKeys(): Promise<readonly string[]> {
    const { alive, leader } = this.#world;
    const { burstKeys } = this.#parameters;
    const random = this.#random;
    const underCorrectClock = !this.#faults.isBehind(leader?.name ?? '');
    const keys: string[] = [];
    const count = keysPerRound + (random.chance(0.4) ? burstKeys : 0);
    let open = count;
    for (let at = 0; at < count; at++) {
      const leased = at < keysPerRound / 3;
      const ttlMs = 8000 + random.nextInt(leased ? 8000 : random.pick([5000, 60_000, 1_500_000]));
      this.#ledger
        .write(random.pick(alive), { ttlMs, leased, underCorrectClock })
        .then(
          (key) => keys.push(key),
          () => undefined,
        )
        .finally(() => open--);
    }
    await this.#until('the writes end', () => open === 0);
    return keys;
  }

  async #outage(kind: OutageKind): Promise<void> {
    await this.#faults.begin(kind);
    const isLong = this.#world.alive.length === 0 && this.#random.chance(0.3);
    const ms = isLong ? longOutageMs : this.#random.pick(outagesMs);
    await this.#pass(ms);
    // A leader that has lost its quorum counts on until it notices.
    this.#ledger.wasDown(ms - 2 * this.#electionMs);
  }

  /** Makes every process look up expired keys as early as it can. @returns a function that waits for the answers */
  #lookUp(keys: readonly string[]): () => Promise<void> {
    const { alive, events } = this.#world;
    // A pause of up to three election timeouts counts as an election.
    const expired = this.#ledger.expired(keys, 3 * this.#electionMs + marginMs);
    const open = new Set<SimMember>();
    const ask = (member: SimMember): void => {
      if (expired.length === 0) return;
      const key = this.#random.chance(0.7) ? expired[0]! : this.#random.pick(expired);
      open.add(member);
      this.#ledger
        .checkGone(member, key, this.#random.pick(['linearizable', 'lease', 'delete'] as const))
        .catch(() => undefined)
        .finally(() => open.delete(member));
    };
    const askSoon = (member: SimMember): void => member.process.turns.defer(() => ask(member));
    alive.forEach(ask);
    events.on('boot', askSoon);
    return async () => {
      events.off('boot', askSoon);
      await this.#until('the look-ups end', () => [...open].every(({ dead }) => dead));
    };
  }

  async #replaceDisk(): Promise<void> {
    const { name } = this.#random.pick(this.#world.alive);
    this.#world.die(name, 'wipe');
    this.#faults.boot(name);
    await this.#settle();
  }

  /** The leader promotes the learner again, but seldom before the outage. */
  async #demote(): Promise<void> {
    const node = this.#world.leader?.engine.replica?.node;
    if (node === undefined) return;
    const id = this.#random.pick(node.cluster.conf.voters.filter((voter) => voter !== node.leader));
    const transition = this.#random.pick(['auto', 'implicit'] as const);
    if (!node.changeMembership({ transition, steps: [{ op: 'addLearner', id }] }, []).ok) return;
    this.#world.counts.add('voter demoted');
    this.#world.confChanges++;
    await this.#pass(this.#random.pick([1, 3, 20]));
  }

  /** Waits until all members but the absent one are voters, and have followed one leader for a while. */
  async #settle(): Promise<void> {
    const world = this.#world;
    const isSettled = (): boolean => {
      const leader = world.leader?.engine.replica?.node;
      if (leader?.logTimeMs() === undefined) return false;
      const { voters, votersOutgoing } = leader.cluster.conf;
      if (voters.length < world.names.length || votersOutgoing.length > 0) return false;
      return world.names.every((name) => {
        const node = world.running.get(name)?.engine.replica?.node;
        return name === this.#absent || (node?.appliedIndex === leader.appliedIndex && !node.logTimeBehind);
      });
    };
    await this.#until('the members serve', isSettled);
    await this.#pass(2 * this.#electionMs);
    await this.#until('the members serve', isSettled);
  }

  async #until(what: string, condition: () => boolean): Promise<void> {
    const world = this.#world;
    if ((await runUntil(world, condition, waitLimitMs)) || world.problems.length > 0) return;
    world.report(`liveness: not within ${waitLimitMs} ms: ${what} (${states(world)})`);
  }

  async #pass(ms: number): Promise<void> {
    await runUntil(this.#world, () => false, ms);
  }
}
