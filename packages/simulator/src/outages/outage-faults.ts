import type { SeededRandom } from '@coterie/raft/testing';
import { shuffled } from '../faults/fault-family.js';
import { runUntil } from '../run-until.js';
import { epochMs, type SimMember } from '../sim-member.js';
import type { SimWorld } from '../sim-world.js';
import { outageKinds, type OutageKind, type OutageParameters } from './outage-parameters.js';

const wrongByMs = [700, 3000, 20_000, 3_600_000, 400 * 86_400_000];
const closeLimitMs = 60_000;

/** Takes a cluster's quorum away, and sets the clocks with which it returns. */
export class OutageFaults {
  readonly #world: SimWorld;
  readonly #random: SeededRandom;
  readonly #parameters: OutageParameters;
  /** By machine: how far its wall clock is ahead. */
  readonly #offsetsMs = new Map<string, number>();
  /** The number of entries that a recovering leader may still apply before it is killed. */
  #interruptAfter = Infinity;
  #outages = 0;

  constructor(world: SimWorld, random: SeededRandom, parameters: OutageParameters) {
    this.#world = world;
    this.#random = random;
    this.#parameters = parameters;
    world.counts.declare([...outageKinds, 'clock ahead', 'clock behind', 'old build', 'leader killed in a recovery']);
    world.events.on('boot', (member) => this.#setClock(member));
    world.events.on('raft', (member, { type }) => type === 'applied' && this.#interrupt(member));
  }

  isBehind(name: string): boolean {
    return (this.#offsetsMs.get(name) ?? 0) < 0;
  }

  async begin(kind: OutageKind): Promise<void> {
    const world = this.#world;
    const members = shuffled(this.#random, world.alive);
    world.counts.add(kind);
    this.#outages++;
    this.#interruptAfter = Infinity;
    if (kind === 'partition') world.network.partition(...[...world.links.values()].map((link) => [link]));
    // A demotion may have left one voter less.
    else if (kind === 'lost majority') this.#kill(members.slice(Math.max(1, (world.names.length - 1) >> 1)));
    else if (kind === 'shutdown') for (const member of members) await this.#close(member);
    else if (kind === 'power loss') for (const { name } of members) world.die(name, 'power');
    else this.#kill(members);
    if (kind === 'reboot') for (const machine of world.machines.values()) machine.reboot();
  }

  /** Heals the network, and starts these members in a random order, some of them late. */
  end(names: readonly string[]): void {
    const world = this.#world;
    const random = this.#random;
    this.#drawClocks();
    for (const member of world.alive) this.#setClock(member);
    world.network.heal();
    this.#interruptAfter = this.#parameters.interruptions && random.chance(0.7) ? random.nextInt(4) : Infinity;
    for (const name of names) this.#bootLater(name, random.nextInt(random.pick([1, 50, 2000])));
  }

  boot(name: string): void {
    if (this.#world.running.has(name)) return;
    const isOld = this.#parameters.oldBuilds && this.#random.chance(0.3);
    if (isOld) this.#world.counts.add('old build');
    this.#world.machines.get(name)!.keepsAnchor = !isOld;
    this.#world.boot(name);
  }

  /** A start that is still pending must not end the next outage. */
  #bootLater(name: string, ms: number): void {
    const outages = this.#outages;
    this.#world.time.schedule(ms, () => {
      if (outages === this.#outages) this.boot(name);
    });
  }

  #kill(members: readonly SimMember[]): void {
    for (const { name } of members) this.#world.die(name, 'kill');
  }

  async #close(member: SimMember): Promise<void> {
    let closed = false;
    void member.engine.close().then(() => (closed = true));
    await runUntil(this.#world, () => closed, closeLimitMs);
    this.#kill([member]);
  }

  #drawClocks(): void {
    const { names, counts } = this.#world;
    const { clocks } = this.#parameters;
    const random = this.#random;
    this.#offsetsMs.clear();
    if (clocks === 'correct' || random.chance(0.4)) return;
    const minority = shuffled(random, names).slice(0, Math.max(1, (names.length - 1) >> 1));
    const offsetMs =
      clocks === 'slow boots'
        ? -random.pick([...wrongByMs, epochMs])
        : random.pick([1, 1, -1]) * random.pick(wrongByMs);
    for (const name of clocks === 'slow boots' ? names : minority) this.#offsetsMs.set(name, offsetMs);
    counts.add(offsetMs > 0 ? 'clock ahead' : 'clock behind');
  }

  #setClock({ name, process }: SimMember): void {
    process.jumpWall((this.#offsetsMs.get(name) ?? 0) - process.wallOffsetMs);
  }

  #interrupt(member: SimMember): void {
    const node = member.engine.replica?.node;
    if (node?.isLeader !== true || node.logTimeMs() !== undefined || this.#interruptAfter-- > 0) return;
    const { counts, time } = this.#world;
    this.#interruptAfter = Infinity;
    // Its next entry may be unsent, on its way, or committed.
    time.schedule(this.#random.pick([0, 0.3, 1, 3]), () => {
      if (member.dead) return;
      counts.add('leader killed in a recovery');
      this.#kill([member]);
      this.#bootLater(member.name, this.#random.pick([0, 500]));
    });
  }
}
