import { featureLevels } from '@coterie/kv/commands';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { SeededRandom } from '@coterie/raft/testing';
import type { SimMember } from '../sim-member.js';
import type { RunUntil } from '../run-until.js';
import type { SimWorld } from '../sim-world.js';

/** What is counted, so that a batch shows whether any of it was tested. */
export const idleCounts = ['quiet hours', 'restart in quiet hours', 'all closed in quiet hours', 'short life'] as const;

const rounds = 4;
/** Election timeouts that one of them lasts, at the least and at the most. */
const idleTimeouts = [5, 40] as const;
const shortLives = 6;
/** Log time is known from the last message that was heard, a heartbeat before the end, and stamps take a round trip. */
const heartbeatsLost = 4;
const diskMs = 100;
/** How long a start, a close or an election may take, in ms. */
const waitLimitMs = 60_000;

/** A process, ended and started again. */
type Ending = 'killed' | 'closed';

/**
 * What time ends (leases, sessions, old history) ends by log time, and that is kept by entries: so it must go on while
 * nobody writes any, whoever is restarted meanwhile. It may lose the time without a leader, and nothing else. And
 * processes that live shortly leave no session behind.
 *
 * Asked at the end of a run, when everybody is there, clocks are alike and no fault is left that would excuse anything.
 */
export class IdleChecks {
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #runUntil: RunUntil;
  #unledMs = 0;

  constructor(world: SimWorld, random: SeededRandom, runUntil: RunUntil) {
    this.#world = world;
    this.#random = random;
    this.#runUntil = runUntil;
    world.counts.declare(idleCounts);
  }

  async check(): Promise<void> {
    const { time, problems, names } = this.#world;
    if (!(await this.#settled())) return;
    const [since, from] = [time.now, this.#logTimeMs!];
    const { revision } = this.#machine!;
    // Ages begin when the cluster rises to the level that keeps them: that may be in the middle of these hours.
    const aged = this.#endings;
    /** The first stamp since: what is there by then is as old later on, whoever leads. */
    let shownMs = Infinity;
    for (let round = 0; round < rounds; round++) {
      await this.#quiet();
      if (problems.length > 0) return;
      const all = names.length > 1 && this.#random.chance(0.25);
      if (!(await (all ? this.#restartAll() : this.#restartOne()))) return;
      const stampMs = this.#machine!.logTimeMs();
      if (stampMs > from + diskMs) shownMs = Math.min(shownMs, stampMs);
    }
    const passedMs = time.now - since;
    const countedMs = this.#logTimeMs! - from;
    const { heartbeatMs } = this.#world.parameters.options;
    const leastMs = passedMs - this.#unledMs - rounds * (heartbeatsLost * heartbeatMs + diskMs);
    // That it does not go too fast is asked of every stamp.
    if (countedMs < leastMs)
      this.#world.report(
        `quiet hours: log time went on by ${countedMs} ms in ${passedMs} ms, ${this.#unledMs} of them without a leader`,
      );
    const known = this.#machine!.revisionAt(shownMs);
    if (aged && known < revision)
      this.#world.report(`quiet hours: of revision ${revision} it is forgotten how old it is, ${known} is known`);
    await this.#shortLives();
  }

  /** Log time by whoever leads. */
  get #logTimeMs(): number | undefined {
    return this.#world.leader?.engine.replica?.node.logTimeMs();
  }

  async #quiet(): Promise<void> {
    const { options } = this.#world.parameters;
    const [least, most] = idleTimeouts;
    this.#world.counts.add('quiet hours');
    const ms = options.electionTimeoutMs * (least + this.#random.nextInt(most - least));
    await this.#runUntil(() => false, ms);
  }

  /** Mostly the leader: nobody else takes anything with it. */
  async #restartOne(): Promise<boolean> {
    const { counts, leader, alive } = this.#world;
    const member = this.#random.chance(0.7) && leader !== undefined ? leader : this.#random.pick(alive);
    counts.add('restart in quiet hours');
    // Who is alone tells nobody what it knew, unless it is closed.
    const ending = alive.length > 1 && this.#random.chance(0.5) ? 'killed' : 'closed';
    return this.#without(async () => {
      await this.#end(member, ending);
      this.#world.boot(member.name);
    });
  }

  async #restartAll(): Promise<boolean> {
    const { counts, alive, names } = this.#world;
    counts.add('all closed in quiet hours');
    return this.#without(async () => {
      await Promise.all(alive.map((member) => this.#end(member, 'closed')));
      for (const name of names) this.#world.boot(name);
    });
  }

  /** Does something to the leader, and waits for the next one. The time until then does not count. */
  async #without(act: () => Promise<void>): Promise<boolean> {
    const since = this.#world.time.now;
    await act();
    const led = await this.#runUntil(() => this.#logTimeMs !== undefined, waitLimitMs);
    this.#unledMs += this.#world.time.now - since;
    return led && (await this.#settled());
  }

  async #end(member: SimMember, ending: Ending): Promise<void> {
    if (ending === 'closed') {
      let closed = false;
      void member.engine.close().then(() => (closed = true));
      await this.#runUntil(() => closed, waitLimitMs);
    }
    this.#world.die(member.name, 'kill');
  }

  /** Everybody follows one leader, has applied what it has, and knows what time it is. */
  async #settled(): Promise<boolean> {
    const world = this.#world;
    const { names } = world;
    const settled = (): boolean => {
      const nodes = world.alive.map(({ engine }) => engine.replica?.node);
      const leader = nodes.find((node) => node?.isLeader === true);
      if (leader?.logTimeMs() === undefined || nodes.length < names.length) return false;
      // A leader that was away lets one lead that knows the time, as soon as that one asks.
      if (nodes.some((node) => node?.logTimeAhead === true)) return false;
      return nodes.every((node) => node?.leader === leader.leader && node.appliedIndex === leader.appliedIndex);
    };
    // Twice: what a member that came back asks for is on its way.
    const { electionTimeoutMs } = world.parameters.options;
    const done =
      (await this.#runUntil(settled, waitLimitMs)) && !(await this.#runUntil(() => false, electionTimeoutMs));
    if (done && (await this.#runUntil(settled, waitLimitMs))) return true;
    if (world.problems.length === 0) world.report('quiet hours: the members do not come together');
    return false;
  }

  /** Processes that write once and are gone, killed or closed. */
  async #shortLives(): Promise<void> {
    const { counts } = this.#world;
    const { name } = this.#random.pick(this.#world.alive);
    if (!this.#endings) return;
    const before = this.#machine!.sessions.size;
    for (let life = 0; life < shortLives; life++) {
      const member = this.#world.running.get(name)!;
      let written = false;
      const write = { kind: 'put', key: 'short/life', value: Buffer.from([life]), prev: false } as const;
      member.engine.write(write, { timeoutMs: 0 }).then(
        () => (written = true),
        (error: unknown) => this.#world.report(`short life: a write failed: ${String(error)}`),
      );
      if (!(await this.#runUntil(() => written, waitLimitMs))) return;
      counts.add('short life');
      await this.#end(member, this.#random.chance(0.5) ? 'killed' : 'closed');
      this.#world.boot(name);
      await this.#runUntil(() => this.#world.running.get(name)?.engine.replica !== undefined, waitLimitMs);
    }
    if (!(await this.#settled())) return;
    const after = this.#machine!.sessions.size;
    // One at the most: of the last life, if that was killed.
    if (after <= before + 1) return;
    this.#world.report(`short life: ${shortLives} of them left ${after - before} sessions`);
  }

  get #machine(): MvccStateMachine | undefined {
    return this.#world.leader?.engine.replica?.machine;
  }

  /** Whether the cluster is at the level at which sessions end with their processes, and ages are kept. */
  get #endings(): boolean {
    return (this.#machine?.featureLevel ?? 0) >= featureLevels.endings;
  }
}
