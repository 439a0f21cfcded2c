import { featureLevels } from '@coterie/kv/commands';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { SeededRandom } from '@coterie/raft/testing';
import type { SimMember } from '../sim-member.js';
import type { RunUntil } from '../run-until.js';
import type { SimWorld } from '../sim-world.js';

/** Counted, so that a batch shows whether these cases were tested. */
export const idleCounts = ['quiet hours', 'restart in quiet hours', 'all closed in quiet hours', 'short life'] as const;

const rounds = 4;
/** The minimum and maximum length of an idle period, in election timeouts. */
const idleTimeouts = [5, 40] as const;
const shortLives = 6;
/** Log time is known as of the last message, a heartbeat before the end, and stamps take a round trip. */
const heartbeatsLost = 4;
const diskMs = 100;
/** How long a start, a close or an election may take, in ms. */
const waitLimitMs = 60_000;

/** How a process ends before its restart. */
type Shutdown = 'killed' | 'closed';

/**
 * Leases, sessions and old history expire by log time, which entries record. So log time must advance without writes
 * and across any restart, losing only the time without a leader. Short-lived processes must also leave no sessions.
 *
 * This runs at the end, when all members are up, clocks agree and no fault is left.
 */
export class IdleChecks {
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #runUntil: RunUntil;
  #leaderlessMs = 0;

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
    // Revision ages start when the cluster reaches their feature level, which may happen during this check.
    const keepsAges = this.#hasSessionCleanup;
    /** The first new stamp. Revisions that exist by then must keep their age under any later leader. */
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
    const leastMs = passedMs - this.#leaderlessMs - rounds * (heartbeatsLost * heartbeatMs + diskMs);
    // The upper bound is checked on every stamp.
    if (countedMs < leastMs)
      this.#world.report(
        `quiet hours: log time went on by ${countedMs} ms in ${passedMs} ms, ${this.#leaderlessMs} of them without a leader`,
      );
    const known = this.#machine!.revisionAt(shownMs);
    if (keepsAges && known < revision)
      this.#world.report(`quiet hours: of revision ${revision} it is forgotten how old it is, ${known} is known`);
    await this.#shortLives();
  }

  /** The current leader's log time. */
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

  /** Usually the leader, because only its restart can lose log time. */
  async #restartOne(): Promise<boolean> {
    const { counts, leader, alive } = this.#world;
    const member = this.#random.chance(0.7) && leader !== undefined ? leader : this.#random.pick(alive);
    counts.add('restart in quiet hours');
    // A sole member saves its log time only when it is closed.
    const shutdown = alive.length > 1 && this.#random.chance(0.5) ? 'killed' : 'closed';
    return this.#leaderless(async () => {
      await this.#end(member, shutdown);
      this.#world.boot(member.name);
    });
  }

  async #restartAll(): Promise<boolean> {
    const { counts, alive, names } = this.#world;
    counts.add('all closed in quiet hours');
    return this.#leaderless(async () => {
      await Promise.all(alive.map((member) => this.#end(member, 'closed')));
      for (const name of names) this.#world.boot(name);
    });
  }

  /** Runs `act` and waits for the next leader. The time until then counts as leaderless. */
  async #leaderless(act: () => Promise<void>): Promise<boolean> {
    const since = this.#world.time.now;
    await act();
    const led = await this.#runUntil(() => this.#logTimeMs !== undefined, waitLimitMs);
    this.#leaderlessMs += this.#world.time.now - since;
    return led && (await this.#settled());
  }

  async #end(member: SimMember, shutdown: Shutdown): Promise<void> {
    if (shutdown === 'closed') {
      let closed = false;
      void member.engine.close().then(() => (closed = true));
      await this.#runUntil(() => closed, waitLimitMs);
    }
    this.#world.die(member.name, 'kill');
  }

  /** Waits until all members follow one leader, have applied its log, and know the log time. */
  async #settled(): Promise<boolean> {
    const world = this.#world;
    const { names } = world;
    const settled = (): boolean => {
      const nodes = world.alive.map(({ engine }) => engine.replica?.node);
      const leader = nodes.find((node) => node?.isLeader === true);
      if (leader?.logTimeMs() === undefined || nodes.length < names.length) return false;
      // A leader that was down transfers to a member with a later log time, once that member asks.
      if (nodes.some((node) => node?.logTimeAhead === true)) return false;
      return nodes.every((node) => node?.leader === leader.leader && node.appliedIndex === leader.appliedIndex);
    };
    // Check twice, because a returning member's request may be in flight.
    const { electionTimeoutMs } = world.parameters.options;
    const done =
      (await this.#runUntil(settled, waitLimitMs)) && !(await this.#runUntil(() => false, electionTimeoutMs));
    if (done && (await this.#runUntil(settled, waitLimitMs))) return true;
    if (world.problems.length === 0) world.report('quiet hours: the members do not come together');
    return false;
  }

  /** Runs processes that write once and are then killed or closed. */
  async #shortLives(): Promise<void> {
    const { counts } = this.#world;
    const { name } = this.#random.pick(this.#world.alive);
    if (!this.#hasSessionCleanup) return;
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
    // Only the last process may leave a session, if it was killed.
    if (after <= before + 1) return;
    this.#world.report(`short life: ${shortLives} of them left ${after - before} sessions`);
  }

  get #machine(): MvccStateMachine | undefined {
    return this.#world.leader?.engine.replica?.machine;
  }

  /**
   * Whether the cluster has the feature level at which sessions end with their processes and revision ages are kept.
   */
  get #hasSessionCleanup(): boolean {
    return (this.#machine?.featureLevel ?? 0) >= featureLevels.endings;
  }
}
