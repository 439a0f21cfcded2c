import { decodeMember } from '@coterie/peer/parts';
import { ClientHistory } from '../clients/client-history.js';
import { putOf, wholeRange } from '../clients/requests.js';
import { states } from '../member-states.js';
import { drawOperations } from '../operations/draw-operations.js';
import { runUntil } from '../run-until.js';
import type { SimMember } from '../sim-member.js';
import { reportOf, type SimReport } from '../sim-report.js';
import { difference, mayVote, type Intent } from './intent.js';
import { Procedures } from './procedures.js';
import { SequenceWorld } from './sequence-world.js';
import { describeSequence, sequenceOf, type Sequence, type Step, type Target } from './sequence.js';

const electionTimeoutMs = 1000;
const redialMs = 250;
/** A step or a check must end within this time. */
const stepMs = 60_000;
/** Links to former members and reports of problems must end within this time. */
const settleMs = 15_000;

/** The voters that a change needs if its member is one of them. */
const votersNeeded: Partial<Record<Step[0], number>> = {
  ...{ demote: 2, remove: 2, leave: 2 },
  ...{ replaceDisk: 3, newName: 3, outage: 3 },
};

/** One seed of the sequences world. @param chosen a sequence, or the length of the one that the seed stands for */
export async function runSequence(seed: number, chosen: Sequence | number): Promise<SimReport> {
  const sequence = typeof chosen === 'number' ? sequenceOf(seed, chosen) : chosen;
  const parameters = drawOperations(seed, {
    members: 3 + sequence.steps.length,
    remotes: 0,
    options: { electionTimeoutMs },
    operations: { autopilot: sequence.autopilot, crashChance: 0 },
  });
  const world = new SequenceWorld(seed, parameters);
  const run = new SequenceRun(world);
  await run.follow(sequence);
  const report = reportOf(seed, world, new ClientHistory());
  return {
    ...report,
    ...{ operations: run.writes + run.reads, acked: run.writes, reads: run.reads },
    leaderChanges: world.histories.all.reduce((sum, { leaders }) => sum + leaders.size, 0),
    counts: Object.fromEntries(Object.entries(report.counts).filter(([, times]) => times > 0)),
    problems: report.problems.map((problem) => `${problem} [${describeSequence(sequence)}]`),
  };
}

/**
 * Follows a sequence, and compares the cluster with the operator's intent.
 *
 * A step that would leave no majority is skipped, and a write must succeed after each other one. At the end, the
 * records must equal the model (`intent`), and no member may report a `problem` or dial a former member (`stray link`).
 * A cluster of three or more voters must then survive the loss of each.
 */
class SequenceRun {
  writes = 0;
  reads = 0;
  readonly #world: SequenceWorld;
  readonly #procedures: Procedures;
  #previous: Intent | undefined;

  constructor(world: SequenceWorld) {
    this.#world = world;
    this.#procedures = new Procedures(world);
  }

  async follow({ beginning, steps }: Sequence): Promise<void> {
    this.#redial();
    await this.#run(beginning, () => this.#procedures[beginning]());
    for (const step of steps) await this.#run(step.join(' '), () => this.#take(step));
    await this.#run('the check', () => this.#check());
    await this.#run('the loss of a voter', () => this.#loseEachVoter());
  }

  #redial(): void {
    for (const { name } of this.#world.alive) this.#world.dial(name);
    this.#world.time.schedule(redialMs, () => this.#redial());
  }

  /** A write must succeed after the work. */
  async #run(what: string, work: () => Promise<void>): Promise<void> {
    const world = this.#world;
    if (world.problems.length > 0) return;
    let done = false;
    work()
      .then(() => this.#write())
      .then(
        () => (done = true),
        (error: unknown) => world.report(`step: ${what} fails with ${String(error)} (${states(world)})`),
      );
    if (!(await runUntil(world, () => done, stepMs)) && world.problems.length === 0)
      world.report(`stuck: ${what} (${states(world)})`);
  }

  async #take([kind, target]: Step): Promise<void> {
    const world = this.#world;
    await world.until(() => world.leader !== undefined);
    const member = target && this.#memberOf(target, kind);
    const isSkipped = target !== undefined && (member === undefined || !this.#isAllowed(kind, member));
    world.counts.add(isSkipped ? 'step skipped' : kind);
    if (!isSkipped) this.#previous = (await this.#procedures[kind](member!)) ?? member;
  }

  #memberOf(target: Target, kind: Step[0]): Intent | undefined {
    const { members, leader, random } = this.#world;
    if (target === 'previous') return this.#previous;
    if (target === 'leader') return members.find(({ name }) => name === leader!.name);
    const others = members.filter((m) => m.name !== leader!.name && m !== this.#previous && this.#isAllowed(kind, m));
    const learner = others.find(({ name }) => kind === 'promote' && !this.#procedures.voters.includes(name));
    return learner ?? (others.length === 0 ? undefined : random.pick(others));
  }

  /** The operator relies on the voters that the earlier steps must have left, and does not count them again. */
  #isAllowed(kind: Step[0], { name, isMember }: Intent): boolean {
    if (!isMember) return kind === 'replaceDisk' || kind === 'newName';
    const voters = this.#world.members.filter(mayVote).length;
    return !this.#procedures.voters.includes(name) || voters >= (votersNeeded[kind] ?? 0);
  }

  async #write(): Promise<void> {
    await this.#procedures.any.engine.write(putOf(`k${this.writes}`, ''), { timeoutMs: settleMs });
    this.writes++;
  }

  async #check(): Promise<void> {
    const world = this.#world;
    const untilMs = world.time.now + settleMs;
    const faults = (): string[] => world.alive.flatMap((member) => this.#faultOf(member) ?? []);
    do await world.sleep(electionTimeoutMs);
    while (faults().length > 0 && world.time.now < untilMs);
    for (const fault of faults().slice(0, 1)) world.report(fault);
    for (const { name, engine } of world.alive) {
      const { entries } = await engine.range(
        { ...wholeRange, range: { start: 'k', end: 'l' }, consistency: 'linearizable' },
        {},
      );
      this.reads++;
      if (entries.length !== this.writes) world.report(`lost write: ${name} has ${entries.length} of ${this.writes}`);
    }
  }

  #faultOf({ name, engine }: SimMember): string | undefined {
    const world = this.#world;
    const { members, operations } = world;
    const { status, replica } = engine;
    if (replica === undefined) return `intent: ${name} is ${status.state}`;
    const { conf, members: records } = replica.node.cluster;
    const recorded = records.map(decodeMember).map((each) => ({ ...each, voter: conf.voters.includes(each.id) }));
    const differs = difference(members, recorded, operations.autopilot);
    if (differs !== undefined) return `intent: at ${name}, ${differs}`;
    const [problem] = status.problems ?? [];
    if (problem !== undefined) return `problem: ${name} reports of ${problem.name}: ${problem.message}`;
    const stray = world.dial(name).find((to) => !members.some((m) => m.name === to.name && m.address === to.address));
    return stray && `stray link: ${name} dials ${stray.name} at ${stray.address}`;
  }

  async #loseEachVoter(): Promise<void> {
    const { voters } = this.#procedures;
    if (voters.length < 3) return;
    for (const member of this.#world.members.filter(({ name }) => voters.includes(name))) {
      this.#world.die(member.name, 'kill');
      await this.#write();
      await this.#procedures.start(member);
    }
  }
}
