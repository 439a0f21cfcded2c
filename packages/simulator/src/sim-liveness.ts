import type { SeededRandom } from '@coterie/raft/testing';
import { cannotGetSnapshot } from './checks/snapshot-waits.js';
import { putOf } from './clients/requests.js';
import { states } from './member-states.js';
import type { RunUntil } from './run-until.js';
import type { SimMember } from './sim-member.js';
import type { SimNemesis } from './sim-nemesis.js';
import type { SimWorld } from './sim-world.js';

/** A healthy core commits a write within this many election timeouts. */
const electionTimeouts = 10;
/** Detecting a leader's stalled store takes three election timeouts, or this many ms if that is longer. */
const storeStallMs = 2000;
/** The longest time that a core member may take to open its disk, in ms. */
const openMs = 60_000;

/**
 * Heals a random majority (the core) and makes all other faults permanent. The core must serve.
 *
 * Transient faults hide livelocks, because the next heal ends them: a member that receives nothing and campaigns
 * forever, a removed member, a flapping link. This is the liveness phase of TigerBeetle's VOPR.
 */
export async function checkLiveness(
  world: SimWorld,
  random: SeededRandom,
  nemesis: SimNemesis,
  runUntil: RunUntil,
): Promise<void> {
  const names = chooseCore(world, random);
  world.counts.add(names.size === world.names.length ? 'core of all' : 'core of a part');
  world.note(`core ${[...names].join()}`);
  nemesis.freeze(names);
  // A core of all members may include removed ones, which cannot serve.
  const core = (): readonly SimMember[] => world.alive.filter((member) => names.has(member.name) && !member.removed);
  const fail = (what: string): void => world.report(`the core ${[...names].join(' ')} ${what} (${states(world)})`);
  const open = (): boolean => core().every((m) => m.engine.replica !== undefined || names.size === world.names.length);
  if (!(await runUntil(open, openMs))) {
    fail(`does not open within ${openMs} ms`);
    return;
  }
  if (!core().some((member) => member.engine.replica !== undefined)) return;
  const { electionTimeoutMs } = world.parameters.options;
  const limitMs = electionTimeouts * electionTimeoutMs + Math.max(0, storeStallMs - 3 * electionTimeoutMs);
  if (!(await firstWrite(world, core, limitMs, runUntil))) {
    fail(`commits no write within ${limitMs} ms`);
    return;
  }
  const members = (): readonly SimMember[] => {
    const { voters, votersOutgoing } = world.leader?.engine.replica?.node.status().conf ?? { voters: [] };
    const ids = new Set([...voters, ...(votersOutgoing ?? [])]);
    return core().filter(({ engine }) => ids.has(engine.replica?.identity.memberId ?? 0));
  };
  const equal = (among: readonly SimMember[]): boolean =>
    new Set(among.map((m) => m.engine.replica!.node.appliedIndex)).size === 1;
  if (!(await runUntil(() => equal(members()), openMs))) {
    const rest = members().filter((member) => !cannotGetSnapshot(member, world.leader, names));
    if (rest.length === members().length || !equal(rest)) fail(`does not come to equal logs within ${openMs} ms`);
    // A process that never gets the state never sees its own writes applied.
    else world.counts.add('core member without a snapshot');
    return;
  }
  await checkSessions(world, names, runUntil, fail);
}

/**
 * Waits for a write of the core to succeed. It queues behind the pending commands, and thousands of those take longer
 * than `limitMs` at one command per entry and one entry per round trip. The commit index proves nothing, because it
 * also moves while the same commands are committed repeatedly. So the pending commands must decrease in each further
 * span of `limitMs`, and the total may not exceed {@link openMs}.
 *
 * @returns whether a write succeeded
 */
async function firstWrite(
  world: SimWorld,
  core: () => readonly SimMember[],
  limitMs: number,
  runUntil: RunUntil,
): Promise<boolean> {
  const open = (): number => core().reduce((sum, { engine }) => sum + (engine.replica?.proposer.open ?? 0), 0);
  const until = world.time.now + openMs;
  for (;;) {
    const before = open();
    const done = keepWriting(world, core(), limitMs, limitMs);
    if (await runUntil(() => done.size > 0, limitMs)) return true;
    if (world.problems.length > 0 || open() >= before || world.time.now >= until) return false;
    world.counts.add('core that works off what was open');
  }
}

/**
 * One process's session may be stuck while others keep writing, and a later write can unblock it. So all writes pause
 * until the pending ones have ended, and then each member writes once.
 */
async function checkSessions(
  world: SimWorld,
  core: ReadonlySet<string>,
  runUntil: RunUntil,
  fail: (what: string) => void,
): Promise<void> {
  // Removed members find that out in the meantime.
  const writers = (): readonly SimMember[] =>
    world.alive.filter(({ name, engine }) => core.has(name) && engine.status.state === 'ready');
  // A leader outside the core may be almost unreachable for some members, whose retries then keep getting lost.
  const failIfLeaderInCore = (what: string): void => {
    if (world.leader !== undefined && core.has(world.leader.name)) fail(what);
  };
  const names = (members: readonly SimMember[]): string => members.map(({ name }) => name).join();
  const open = (): readonly SimMember[] => writers().filter(({ engine }) => (engine.replica?.proposer.open ?? 0) > 0);
  if (!(await runUntil(() => open().length === 0, openMs))) {
    failIfLeaderInCore(`does not come to an end with the open writes of ${names(open())} within ${openMs} ms`);
    return;
  }
  const asked = writers();
  const own = keepWriting(world, asked, 0, openMs);
  const silent = (): readonly SimMember[] => writers().filter((member) => asked.includes(member) && !own.has(member));
  if (!(await runUntil(() => silent().length === 0, openMs))) {
    failIfLeaderInCore(`commits no write of ${names(silent())} within ${openMs} ms`);
    return;
  }
  world.counts.add('write of each member of a core');
}

/**
 * Each member retries a write until it succeeds once.
 *
 * @param attemptMs the timeout of one attempt, or 0 for none
 * @param untilMs no attempt starts after this long
 * @returns a live set of the members that have succeeded
 */
function keepWriting(
  world: SimWorld,
  members: readonly SimMember[],
  attemptMs: number,
  untilMs: number,
): ReadonlySet<SimMember> {
  const until = world.time.now + untilMs;
  const done = new Set<SimMember>();
  const attempt = (member: SimMember): void => {
    if (world.time.now > until || member.dead) return;
    member.engine.write(putOf(`core/${member.name}`, 'x'), { timeoutMs: attemptMs }).then(
      () => done.add(member),
      () => world.time.schedule(50, () => attempt(member)),
    );
  };
  members.forEach(attempt);
  return done;
}

/**
 * A majority of the voters if they are known for certain, and otherwise all members. It excludes learners, and removed
 * members that have not noticed yet.
 *
 * It is also a majority of all names, because the cluster admits and promotes members by itself, and must not come to
 * depend on one outside the core.
 */
function chooseCore(world: SimWorld, random: SeededRandom): ReadonlySet<string> {
  const everybody = new Set(world.names);
  const { candidates, voters } = world.confChanges === 0 ? foundersOf(world) : votersOf(world);
  const quorum = Math.floor(Math.max(world.names.length, voters) / 2) + 1;
  if (candidates.length < quorum) return everybody;
  const rest = [...candidates];
  const core = new Set<string>();
  const size = random.chance(0.7) ? quorum : quorum + random.nextInt(rest.length - quorum + 1);
  while (core.size < size) core.add(rest.splice(random.nextInt(rest.length), 1)[0]!);
  return core;
}

interface Electorate {
  /** The members that may be in the core. */
  readonly candidates: readonly string[];
  /** The number of voters. */
  readonly voters: number;
}

/** Without any membership change, the initial members are the voters once all have bootstrapped. */
function foundersOf(world: SimWorld): Electorate {
  const founded = world.names.every((name) => world.enrolled.has(name));
  return { candidates: founded ? world.names : [], voters: world.names.length };
}

/**
 * The most advanced member's configuration is final if no log has a later change, which could still commit. The
 * candidates are its running voters whose disks hold what they acknowledged. A damaged disk is soon replaced, and its
 * member starts over.
 */
function votersOf(world: SimWorld): Electorate {
  const members = world.alive.flatMap(({ name, machine, engine, removed }) => {
    const status = engine.replica?.node.status();
    const fit = !removed && engine.status.state !== 'failed';
    return status === undefined || !fit ? [] : [{ name, machine, status }];
  });
  const [first] = members.map(({ status }) => status).sort((a, b) => b.applied - a.applied);
  if (first === undefined || first.conf.votersOutgoing.length > 0 || world.checks.hasChangeAfter(first.applied))
    return { candidates: [], voters: 0 };
  const { voters } = first.conf;
  const healthy = members.filter(
    ({ machine, status }) => !machine.damaged && machine.setBack === undefined && voters.includes(status.id),
  );
  return { candidates: healthy.map(({ name }) => name), voters: voters.length };
}
