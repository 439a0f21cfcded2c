import { newestFeatureLevel } from '@coterie/kv/commands';
import type { SeededRandom } from '@coterie/raft/testing';
import { FaultFamily } from '../faults/fault-family.js';
import type { SimMember } from '../sim-member.js';
import { incarnationOf, type Host } from './host.js';
import type { Hosting } from './hosting.js';
import { mayRollBack } from './loss-rules.js';
import type { MembershipWorld } from './membership-world.js';

/** A stopped process starts again within one of these times. */
const restartWithinMs = [100, 1000, 6000];
/** A copy of a disk is restored within one of these times, or as soon as possible after that. */
const copyAgeMs = [300, 3000, 15_000];
const restoreAttempts = 20;
const restoreAgainMs = 250;

/** Crashes, power losses, and disks that are wiped, destroyed or rolled back. */
export class HostFaults extends FaultFamily<MembershipWorld> {
  override readonly counts = [
    'process killed',
    'power lost',
    'all processes stopped',
    'leader crashed during a change',
    'disk lost',
    'sole founder wiped',
    'disk lost during the bootstrap',
    'member destroyed',
    'disk went back in time',
    'disk went back before a change',
    'member with an old disk began anew',
  ];
  readonly #hosting: Hosting;

  constructor(world: MembershipWorld, hosting: Hosting, random: SeededRandom) {
    super(world, random);
    this.#hosting = hosting;
  }

  override start(): void {
    const { world } = this;
    const { faults, faultEveryMs } = world.membership;
    if (faults.length === 0) return;
    const strike = {
      crash: (host: Host) => this.#crash(host),
      wipe: (host: Host) => this.#wipe(host),
      destroy: (host: Host) => this.#destroy(host),
      rollBack: (host: Host) => this.#copy(host),
    };
    this.strikes(faultEveryMs, () => strike[this.random.pick(faults)](this.random.pick(world.hosts)));
    if (faults.includes('crash')) world.changes.on('proposed', (leader) => this.#interrupt(leader));
  }

  #crash(host: Host): void {
    const all = this.random.chance(0.1);
    if (all) this.world.counts.add('all processes stopped');
    for (const each of all ? this.world.hosts : [host]) this.#stop(each);
  }

  #stop(host: Host): void {
    if (!this.world.running.has(host.label)) return;
    this.world.die(host.label, this.random.chance(0.5) ? 'power' : 'kill');
    this.#restart(host);
  }

  #restart(host: Host): void {
    this.#hosting.startWithin(host, this.random.pick(restartWithinMs));
  }

  /** Sometimes crashes a leader between its proposal and the end of the change. */
  #interrupt(leader: SimMember): void {
    if (!this.random.chance(0.05)) return;
    this.world.time.schedule(this.random.next() * this.random.pick([1, 5, 50]), () => {
      if (this.stopped || leader.dead) return;
      this.world.counts.add('leader crashed during a change');
      this.#stop(this.world.hostOf(leader));
    });
  }

  #wipe(host: Host): void {
    if (!this.#hosting.wipe(host)) return;
    if (Object.keys(host.peers).length === 1) this.world.counts.add('sole founder wiped');
    this.#restart(host);
  }

  #destroy(host: Host): void {
    const isMember = this.world.recordOf(host) !== undefined;
    if (this.#hosting.destroy(host) && isMember) this.world.counts.add('member destroyed');
  }

  #copy(host: Host): void {
    const { world } = this;
    const { machine, label } = host;
    const replica = world.running.get(label)?.engine.replica;
    if (replica?.machine.featureLevel !== newestFeatureLevel || machine.setBack !== undefined) return;
    const copy = machine.copyDisks();
    const copyIndex = replica.node.appliedIndex;
    const restore = (attempts: number): void => {
      const sameDisk = incarnationOf(host) === replica.identity.incarnation && machine.setBack === undefined;
      if (this.stopped || !sameDisk || attempts === 0) return;
      if (this.#hosting.isProtected(host) || !mayRollBack(world, host, copyIndex)) {
        world.time.schedule(restoreAgainMs, () => restore(attempts - 1));
        return;
      }
      if (world.confs.since(copyIndex).length > 1) world.counts.add('disk went back before a change');
      host.rolledBack = { incarnation: replica.identity.incarnation, index: world.checks.appliedIndex };
      world.setBack(label, copy);
      this.#restart(host);
    };
    world.time.schedule(this.random.nextInt(this.random.pick(copyAgeMs)), () => restore(restoreAttempts));
  }
}
