import { lowestServedLevel } from '@coterie/kv/commands';
import type { SeededRandom } from '@coterie/raft/testing';
import { shuffled } from '../faults/fault-family.js';
import { bootstrapsAlone, type Host } from './host.js';
import { mayLose } from './loss-rules.js';
import type { MembershipWorld } from './membership-world.js';

/** Starts, wipes and destroys hosts, as an operator or a cloud does. It never takes a disk that the quorum needs. */
export class Hosting {
  /** Disks that discovery depends on. */
  isProtected: (host: Host) => boolean = () => false;
  readonly #world: MembershipWorld;
  readonly #random: SeededRandom;
  #lostDuringBootstrap = false;

  constructor(world: MembershipWorld, random: SeededRandom) {
    this.#world = world;
    this.#random = random;
    world.counts.declare(['member lost below level 9']);
  }

  /** Creates a host without starting it. Some get the address of a machine that is gone. */
  provision(config: Partial<Pick<Host, 'name' | 'url' | 'learner'>> = {}): Host {
    const world = this.#world;
    const free = this.#random.chance(0.2) ? world.freeAddresses : [];
    const host = world.provision({ ...(free.length > 0 ? { url: this.#random.pick(free) } : {}), ...config });
    this.updateJoin(host);
    // The operator may start the new member first, which is then refused.
    if (this.#unpreparedFounder !== undefined)
      world.time.schedule(this.#random.nextInt(3000), () => this.allowGrowth());
    return host;
  }

  /** Restarts a sole founder with `cluster.join`, once it has bootstrapped. Without that, it admits no voter. */
  allowGrowth(): void {
    const founder = this.#unpreparedFounder;
    if (founder === undefined || this.#world.recordOf(founder) === undefined) return;
    this.#world.die(founder.label, 'kill');
    this.updateJoin(founder);
    this.#world.ensureRunning(founder);
  }

  /** Sets `cluster.join` to a few current addresses. It takes effect at the next start. */
  updateJoin(host: Host): void {
    const world = this.#world;
    if (world.membership.formation !== 'static') return;
    const members = world.memberUrls(host);
    const urls = members.length > 0 ? members : world.hosts.filter((each) => each !== host).map(({ url }) => url);
    host.join = shuffled(this.#random, urls).slice(0, 1 + this.#random.nextInt(3));
  }

  startWithin(host: Host, ms: number): void {
    this.#world.time.schedule(this.#random.nextInt(ms), () => this.#world.ensureRunning(host));
  }

  /** @returns whether the host was destroyed */
  destroy(host: Host): boolean {
    const world = this.#world;
    if (!this.#mayTake(host)) return false;
    if (world.recordOf(host) !== undefined && world.featureLevel < lowestServedLevel)
      world.counts.add('member lost below level 9');
    world.destroy(host);
    return true;
  }

  /** Stops a running host and empties its disk. @returns whether it did */
  wipe(host: Host): boolean {
    const world = this.#world;
    if (!world.running.has(host.label) || !this.#mayTake(host)) return false;
    // Founders that are all empty bootstrap again, unless one of them has `join`.
    const fellows = world.hosts.filter((each) => each !== host && each.name in host.peers);
    const needsJoin = !fellows.some((each) => each.peers === host.peers && world.recordOf(each) !== undefined);
    if (needsJoin || this.#random.chance(0.5)) this.updateJoin(host);
    world.die(host.label, 'wipe');
    return true;
  }

  get #unpreparedFounder(): Host | undefined {
    return this.#world.hosts.find(bootstrapsAlone);
  }

  #mayTake(host: Host): boolean {
    const world = this.#world;
    if (host.gone || this.isProtected(host)) return false;
    if (world.confs.latest !== undefined) return mayLose(world, host);
    // Discovery promises to survive the loss of a minority of the founders.
    const { formation, founders } = world.membership;
    if (formation === 'static' || founders < 3 || this.#lostDuringBootstrap) return false;
    this.#lostDuringBootstrap = true;
    world.counts.add('disk lost during the bootstrap');
    return true;
  }
}
