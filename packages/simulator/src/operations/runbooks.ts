import type { Consistency } from '@coterie/kv';
import { lowestServedLevel, newestFeatureLevel } from '@coterie/kv/commands';
import type { DataDirReport } from '@coterie/peer';
import type { SeededRandom } from '@coterie/raft/testing';
import { shuffled } from '../faults/fault-family.js';
import type { SimMember } from '../sim-member.js';
import type { Writes } from './histories.js';
import { OfflineTools } from './offline-tools.js';
import type { RunbookName } from './operations-parameters.js';
import type { OperationsWorld, Settings } from './operations-world.js';
import type { Steps } from './steps.js';

interface Backup {
  readonly bytes: readonly Uint8Array[];
  /** What was acknowledged before it began. */
  readonly writes: Writes;
}

/** The procedures of `backup.md`, `recovery.md`, `membership.md` and `upgrading.md` in `docs/operations`. */
export class Runbooks implements Record<RunbookName, () => Promise<void>> {
  readonly #world: OperationsWorld;
  readonly #steps: Steps;
  readonly #random: SeededRandom;
  readonly #tools: OfflineTools;
  #backup: Backup | undefined;

  constructor(world: OperationsWorld, steps: Steps, random: SeededRandom) {
    this.#world = world;
    this.#steps = steps;
    this.#random = random;
    this.#tools = new OfflineTools(world, random);
    world.counts.declare([
      'backup taken',
      'backup restored',
      'backup restored again',
      'cluster recovered',
      'cluster upgraded',
      'old member returned',
      'directory of the old cluster joined',
      'member restarted',
      'disk replaced',
      'member left',
      'leave() failed',
      'dead member replaced',
      'leaving member returned',
    ]);
  }

  async bootstrap(): Promise<void> {
    const steps = this.#steps;
    const { names, operations, settings } = this.#world;
    const listed = names.slice(0, operations.founders);
    for (const name of names) settings.set(name, { listed, join: undefined, featureLevel: operations.firstLevel });
    steps.setMembers(listed);
    for (const name of listed) steps.start(name);
    for (const name of listed) await steps.ready(name);
    while (steps.members.length < 3) await steps.add();
  }

  async backup(): Promise<void> {
    const writes = new Map(this.#world.histories.current.writes);
    this.#backup = { writes, bytes: await this.#steps.call('a backup', this.#steps.members, readBackup) };
    this.#world.counts.add('backup taken');
  }

  async restore(): Promise<void> {
    if (this.#backup === undefined) await this.backup();
    await this.#world.sleep(this.#random.nextInt(3000));
    await this.#restore();
  }

  async restoreTwice(): Promise<void> {
    await this.restore();
    // Clients move to the first restored cluster, and get tokens from it.
    await this.#world.sleep(this.#random.nextInt(6000));
    await this.#restore();
    this.#world.counts.add('backup restored again');
  }

  /** The cluster is lost just as a member that autopilot dropped has given up its id. It keeps the old files. */
  async restoreDuringRejoin(): Promise<void> {
    const world = this.#world;
    const steps = this.#steps;
    if (!world.operations.autopilot) return this.restore();
    if (this.#backup === undefined) await this.backup();
    const absent = steps.spare;
    await steps.add(absent);
    await world.sleep(this.#random.nextInt(12_000));
    // Without a power loss, its unsynced files stay too.
    steps.kill(absent, 'kill');
    steps.setMembers(steps.members.filter((name) => name !== absent));
    steps.pending = `autopilot to drop ${absent}`;
    await world.until(() => world.leader?.engine.status.members.every(({ name }) => name !== absent) === true);
    steps.start(absent);
    steps.pending = `${absent} to give up its id`;
    await world.until(() => world.machines.get(absent)!.identity?.memberId === undefined);
    steps.kill(absent, 'kill');
    await this.#restore();
    steps.start(absent, { join: steps.members });
    await steps.ready(absent);
    world.counts.add('directory of the old cluster joined');
    steps.setMembers([...steps.members, absent]);
    await steps.leave(this.#random.pick(steps.members.slice(0, -1)));
    // What it brought from the old cluster matters most once it leads. In a larger cluster, it stays a spare.
    if (steps.members.length > 3) return;
    await steps.call('a transfer', [absent], ({ engine }) => engine.transferLeadership({ to: absent }, {}));
    await world.sleep(world.operations.ttlMs);
  }

  async recover(): Promise<void> {
    const world = this.#world;
    const steps = this.#steps;
    const old = world.histories.current;
    old.abandoned = true;
    const survivors = shuffled(this.#random, steps.members);
    for (const name of survivors.splice(0, Math.floor(survivors.length / 2) + 1)) steps.kill(name);
    await world.sleep(this.#random.nextInt(2000));
    await steps.call('a backup without a quorum', survivors, (member) => readBackup(member, 'serializable'));
    for (const name of survivors) await steps.stop(name);
    const reports: DataDirReport[] = [];
    for (const name of survivors) reports.push(await this.#tools.inspect(name));
    const votes = ({ members, memberId }: DataDirReport): boolean => members.some((m) => m.id === memberId && m.voter);
    const best = reports.toSorted(
      (a, b) => Number(votes(b)) - Number(votes(a)) || b.lastTerm - a.lastTerm || b.lastIndex - a.lastIndex,
    )[0]!;
    const { writes } = world.histories.of(await this.#tools.recover(best.name, !votes(best)));
    const kept = Math.max(0, ...[...old.states].map(([at, { revision }]) => (at <= best.commitIndex ? revision : 0)));
    for (const [key, revision] of old.writes) if (revision <= kept) writes.set(key, revision);
    world.counts.add('cluster recovered');
    // An earlier backup would be restored below the revisions of the recovered cluster.
    this.#backup = undefined;
    const { listed } = world.settings.get(best.name)!;
    steps.start(best.name);
    await this.#rejoinOthers(best.name, listed.includes(best.name) ? listed : []);
  }

  rollingRestart(): Promise<void> {
    return this.#restartEach({});
  }

  /** Takes one of the two ways from an old release: a roll through 0.9.0, or a stop of all members. */
  async upgrade(): Promise<void> {
    const steps = this.#steps;
    const { operations, settings } = this.#world;
    await this.backup();
    if (this.#random.chance(0.5)) {
      await this.#restartEach({ featureLevel: lowestServedLevel });
      await this.#awaitLevel(lowestServedLevel);
      await this.#restartEach({ featureLevel: newestFeatureLevel });
    } else {
      for (const name of steps.members) await steps.stop(name);
      // A quorum must serve without the last member. With autopilot, that member may have kept the only vote.
      const [late, ...others] = shuffled(this.#random, steps.members) as [string, ...string[]];
      for (const name of others) steps.start(name, { featureLevel: newestFeatureLevel });
      if (!operations.autopilot) for (const name of others) await steps.ready(name);
      steps.start(late, { featureLevel: newestFeatureLevel });
      for (const name of steps.members) await steps.ready(name);
    }
    // The spare machines get the new build too.
    for (const [name, each] of settings) settings.set(name, { ...each, featureLevel: newestFeatureLevel });
    await this.#awaitLevel(newestFeatureLevel);
    this.#world.counts.add('cluster upgraded');
  }

  async #awaitLevel(level: number): Promise<void> {
    const world = this.#world;
    this.#steps.pending = `feature level ${level}`;
    await world.until(() => (world.leader?.engine.status.featureLevel ?? 0) >= level);
  }

  async replaceDisks(): Promise<void> {
    const steps = this.#steps;
    for (const name of shuffled(this.#random, steps.members)) {
      await steps.stop(name);
      await steps.replaceDisk(name);
    }
  }

  /** A member is killed after the first step of `leave()`, and restarts. Another member then gets a new disk. */
  async interruptLeave(): Promise<void> {
    const steps = this.#steps;
    const [name, next] = shuffled(this.#random, steps.members) as [string, string];
    await steps.call('leave()', [name], ({ engine }) =>
      engine.changeMembers({ kind: 'demote', name, leaving: true }, {}),
    );
    steps.kill(name);
    steps.start(name);
    await steps.ready(name);
    this.#world.counts.add('leaving member returned');
    steps.kill(next);
    await steps.replaceDisk(next);
  }

  async replaceLive(): Promise<void> {
    const old = this.#random.pick(this.#steps.members);
    await this.#steps.add();
    await this.#steps.leave(old);
  }

  /** Members that autopilot may replace are killed one after the other, and the operator does not remove them. */
  async replaceDead(): Promise<void> {
    const world = this.#world;
    const steps = this.#steps;
    const unlisted = steps.members.filter((name) => !world.settings.get(name)!.listed.includes(name));
    const automatic = world.operations.autopilot && unlisted.length > 0;
    for (const dead of automatic ? unlisted : [this.#random.pick(steps.members)]) {
      const { spare } = steps;
      steps.kill(dead);
      world.empty(dead);
      if (automatic) steps.setMembers(steps.members.filter((name) => name !== dead));
      else await steps.remove(dead);
      await steps.add(spare);
      world.counts.add('dead member replaced');
    }
  }

  async #restartEach(changes: Partial<Settings>): Promise<void> {
    const steps = this.#steps;
    const leads = (name: string): number => Number(this.#world.leader?.name === name);
    for (const name of steps.members.toSorted((a, b) => leads(a) - leads(b))) {
      await steps.stop(name);
      steps.start(name, changes);
      await steps.ready(name);
      this.#world.counts.add('member restarted');
    }
  }

  async #restore(): Promise<void> {
    const world = this.#world;
    const steps = this.#steps;
    const random = this.#random;
    world.histories.current.abandoned = true;
    for (const name of steps.members) steps.kill(name);
    const first = random.pick(steps.members);
    const listed = random.chance(0.5) ? steps.members.toSorted() : [first];
    world.empty(first);
    const uid = await this.#tools.restore(first, this.#backup!.bytes, random.pick([world.urlsOf(listed), undefined]));
    const { writes } = world.histories.of(uid);
    for (const [key, revision] of this.#backup!.writes) writes.set(key, revision);
    world.counts.add('backup restored');
    steps.start(first, { listed, join: listed.length === 1 ? steps.members : undefined });
    await this.#rejoinOthers(first, listed);
  }

  /** Old members may return by accident. The operator stops them again, and starts them with empty directories. */
  async #rejoinOthers(first: string, listed: readonly string[]): Promise<void> {
    const world = this.#world;
    const steps = this.#steps;
    const others = steps.members.filter((name) => name !== first);
    const returning = this.#random.chance(0.5) ? others.filter(() => this.#random.chance(0.7)) : [];
    for (const name of returning) steps.start(name);
    world.counts.add('old member returned', returning.length);
    await steps.ready(first);
    await world.sleep(this.#random.nextInt(returning.length > 0 ? 5000 : 500));
    for (const name of others) steps.kill(name);
    for (const name of others) {
      world.empty(name);
      steps.start(name, listed.includes(name) ? { listed, join: undefined } : { listed: [], join: [first] });
    }
    for (const name of others) await steps.ready(name);
    steps.setMembers(steps.members);
  }
}

export async function readBackup(
  { engine }: SimMember,
  consistency: Consistency = 'linearizable',
): Promise<readonly Uint8Array[]> {
  const stream = engine.backup({ consistency });
  const bytes: Uint8Array[] = [];
  for (let chunks = await stream.next(); chunks !== undefined; chunks = await stream.next())
    bytes.push(...chunks.map((chunk) => chunk.bytes));
  return bytes;
}
