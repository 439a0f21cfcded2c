import type { MemberChange } from '@coterie/peer';
import { putOf } from '../clients/requests.js';
import { OfflineTools } from '../operations/offline-tools.js';
import { deadAfterTimeouts } from '../operations/operations-world.js';
import { readBackup } from '../operations/runbooks.js';
import { handleOf } from '../operations/steps.js';
import type { SimMember } from '../sim-member.js';
import type { Intent, Options } from './intent.js';
import type { SequenceWorld } from './sequence-world.js';
import type { Addition, Beginning, Change } from './sequence.js';

const control = { timeoutMs: 20_000 };
/** How long the operator takes from one machine to the next. */
const nextMachineMs = 3000;

/**
 * The procedures of `docs/operations/membership.md`. The operator waits only for what the manual says, changes options
 * only where it says so, and repeats no call: without faults, each must succeed.
 */
export class Procedures implements Record<Beginning | Addition | Change, (member: Intent) => Promise<unknown>> {
  readonly #world: SequenceWorld;

  constructor(world: SequenceWorld) {
    this.#world = world;
  }

  // -------------------------------------------------------------------------------------------------------- beginnings

  static(): Promise<void> {
    return this.start(...this.#listed());
  }

  discovery(): Promise<void> {
    return this.start(...[1, 2, 3].map(() => this.#world.provision({ discovery: true })));
  }

  solo(): Promise<void> {
    return this.#grow(() => this.addVoter());
  }

  promoted(): Promise<void> {
    return this.#grow(async () => this.promote(await this.addLearnerByOption()));
  }

  async restore(): Promise<void> {
    const world = this.#world;
    const all = this.#listed();
    const first = world.random.pick(all);
    await this.#startSolo(first);
    const backup = await readBackup(this.#process(first));
    world.histories.current.abandoned = true;
    this.#loseDisk(first);
    world.histories.of(await new OfflineTools(world, world.random).restore(first.name, backup, first.options.peers));
    await this.start(first);
    await this.start(...all.filter((member) => member !== first));
  }

  // ------------------------------------------------------------------------------------------------------------- steps

  async addVoter(): Promise<Intent> {
    const member = this.#world.provision(this.#joinOptions());
    // The announcement is optional.
    if (this.#world.random.chance(0.3)) await this.#call({ kind: 'add', name: member.name, url: member.address });
    await this.start(member);
    return member;
  }

  async addLearnerByOption(): Promise<Intent> {
    const member = this.#world.provision({ ...this.#joinOptions(), learner: true });
    await this.start(member);
    // The process may start before its announcement.
    if (this.#world.random.chance(0.2)) await this.#addLearner(member);
    return member;
  }

  async addLearnerByCall(): Promise<Intent> {
    const member = this.#world.provision(this.#joinOptions());
    await this.#addLearner(member);
    await this.start(member);
    return member;
  }

  async promote(member: Intent): Promise<void> {
    await this.#call({ kind: 'promote', name: member.name });
    member.role = 'voter';
  }

  async demote(member: Intent): Promise<void> {
    await this.#call({ kind: 'demote', name: member.name });
    member.role = 'learner';
  }

  async remove(member: Intent): Promise<void> {
    this.#forget(member);
    await this.#call({ kind: 'remove', name: member.name });
    await this.#close(member);
  }

  async leave(member: Intent): Promise<void> {
    this.#forget(member);
    await handleOf(this.#process(member)).leave(control);
    this.#world.die(member.name, 'kill');
  }

  async restart(member: Intent): Promise<void> {
    await this.#maybeDieLeaving(member);
    await this.#reopen(member);
  }

  /** It may return at another address, or with `learner` changed. On a removed member, this uses its name again. */
  async replaceDisk(member: Intent): Promise<void> {
    const { random } = this.#world;
    await this.#maybeDieLeaving(member);
    if (random.chance(0.5)) await this.#close(member);
    this.#loseDisk(member);
    // The other founders' lists keep its old address.
    const returnsElsewhere = !member.isMember && member.options.peers !== undefined && random.chance(0.5);
    if (returnsElsewhere) delete member.options.peers;
    if (member.options.peers === undefined) {
      if (returnsElsewhere || random.chance(0.3)) {
        // Nobody dials the new address, so its own `join` must be current.
        this.#relocate(member);
        Object.assign(member.options, this.#joinOptions());
      }
      if (random.chance(0.3)) member.options.learner = member.options.learner ? undefined : true;
    }
    if (!member.isMember) {
      if (member.options.join !== undefined || !this.#listsMember(member))
        Object.assign(member.options, this.#joinOptions());
      this.#advertise(member);
      member.isMember = true;
    }
    await this.start(member);
  }

  async moveByList(member: Intent): Promise<void> {
    const world = this.#world;
    await this.#close(member);
    this.#relocate(member);
    world.boot(member.name);
    await this.#editLists(member);
    await this.start(member);
  }

  /** The member is put behind a proxy, and keeps its options. */
  async moveByCall(member: Intent): Promise<void> {
    const [world, direct] = [this.#world, member.address];
    world.route((member.address = world.newAddress()), member);
    await this.#call({ kind: 'update', name: member.name, url: member.address });
    await this.#editLists(member);
    world.route(direct, undefined);
  }

  /** Only a voter is replaced by its address. */
  async newName(old: Intent): Promise<Intent> {
    const { voters } = this;
    this.#loseDisk(old);
    if (old.isMember && !voters.includes(old.name)) await this.remove(old);
    this.#forget(old);
    const member = this.#world.provision(this.#joinOptions(), old.address);
    await this.start(member);
    return member;
  }

  /** It leaves time for an election, after which autopilot starts to count. */
  async outage(member: Intent): Promise<void> {
    const world = this.#world;
    world.die(member.name, 'power');
    await world.sleep((deadAfterTimeouts + 4) * world.parameters.options.electionTimeoutMs);
    if (world.leader?.engine.status.members.every(({ name }) => name !== member.name) === true) {
      world.counts.add('member removed in an outage');
      // As with certificates and no secret.
      if (world.random.chance(0.3)) await this.#call({ kind: 'add', name: member.name, url: member.address });
    }
    await this.start(member);
  }

  /** A forced recovery of one voter. It ends what calls have set for the other members. */
  async recover(): Promise<Intent> {
    const [world, { voters }] = [this.#world, this];
    const survivor = world.random.pick(world.members.filter(({ name }) => voters.includes(name)));
    await this.start(survivor);
    // The manual chooses the longest log. A follower may lack the latest writes, but none before its own.
    await this.#process(survivor).engine.write(putOf('survivor', ''), control);
    const others = this.#abandonCluster(survivor);
    // The manual's way to continue with other names than the founders'.
    for (const { options } of world.members)
      if (world.intents.some(({ name, isMember }) => !isMember && options.peers?.[name] !== undefined))
        Object.assign(options, { peers: undefined }, this.#joinOptions());
    world.histories.of(await new OfflineTools(world, world.random).recover(survivor.name, true));
    await this.#regroup(
      survivor,
      others.filter(({ options }) => !options.peers?.[survivor.name]),
    );
    return survivor;
  }

  /** All disks are lost, and a backup is restored under this member's name. */
  async restoreOn(member: Intent): Promise<void> {
    const world = this.#world;
    const backup = await readBackup(this.any);
    const others = this.#abandonCluster(member);
    this.#startOver(member);
    // It is the only voter, whatever its options say.
    member.options.learner = undefined;
    const isCurrent = ([name]: readonly string[]): boolean => world.members.some((each) => each.name === name);
    member.options.peers &&= Object.fromEntries(Object.entries(member.options.peers).filter(isCurrent));
    const listOf = ({ options }: Intent): string => String(Object.keys(options.peers ?? {}));
    for (const each of world.intents) each.hasOtherList = listOf(each) !== listOf(member);
    world.histories.of(await new OfflineTools(world, world.random).restore(member.name, backup));
    if (Object.keys(member.options.peers ?? {}).length === 1)
      member.options.join ??= world.members.map(({ address }) => address);
    await this.#regroup(member, others);
  }

  // ------------------------------------------------------------------------------------------------------------- parts

  /** The names of the voters, in the leader's status. */
  get voters(): readonly string[] {
    return this.#world.leader!.engine.status.members.flatMap(({ name, voter }) => (voter ? [name] : []));
  }

  /** A running member, on which the operator makes a call. */
  get any(): SimMember {
    const { members, running, random } = this.#world;
    return this.#process(random.pick(members.filter(({ name }) => running.has(name))));
  }

  /** Starts the members that are down, and waits for `ready()`. */
  async start(...members: readonly Intent[]): Promise<void> {
    for (const { name } of members) this.#world.bootIfDown(name);
    for (const member of members) await this.#process(member).engine.ready(null, control);
  }

  /** Stops all members. @returns the others, whose disks are lost */
  #abandonCluster(first: Intent): readonly Intent[] {
    const world = this.#world;
    const others = world.members.filter((member) => member !== first);
    for (const member of world.intents) member.isRecovered = true;
    world.histories.current.abandoned = true;
    world.die(first.name, 'kill');
    for (const member of others) this.#startOver(member);
    return others;
  }

  #startOver(member: Intent): void {
    this.#loseDisk(member);
    this.#advertise(member);
    member.role = undefined;
  }

  /** Starts a restored or recovered member, and then all others. @param joining those that need its address */
  async #regroup(first: Intent, joining: readonly Intent[]): Promise<void> {
    const world = this.#world;
    await this.start(first);
    // The operator forgets `join` at first. Founders that this member calls must wait, and bootstrap nothing.
    const founders = joining.filter(({ options }) => options.peers !== undefined && options.join === undefined);
    if (founders.every(({ address }) => first.options.join?.includes(address)) && world.random.chance(0.5)) {
      for (const { name } of founders) {
        world.boot(name);
        await world.sleep(nextMachineMs);
      }
      for (const member of founders) await this.#close(member);
    }
    for (const { options } of joining) if (!options.discovery) options.join = [first.address];
    await this.start(...world.members);
  }

  async #addLearner(member: Intent): Promise<void> {
    await this.#call({ kind: 'add', name: member.name, url: member.address, learner: true });
    member.role = 'learner';
  }

  #listed(): readonly Intent[] {
    const all = [1, 2, 3].map(() => this.#world.provision());
    for (const { options } of all) options.peers = Object.fromEntries(all.map(({ name, address }) => [name, address]));
    return all;
  }

  async #startSolo(member: Intent): Promise<void> {
    const listening = { ...member.options };
    Object.assign(member.options, { advertise: '', peers: { [member.name]: '' } });
    await this.start(member);
    Object.assign(member.options, listening);
  }

  async #grow(add: () => Promise<unknown>): Promise<void> {
    const world = this.#world;
    const first = world.provision();
    first.options.peers = { [first.name]: first.address };
    await this.#startSolo(first);
    first.options.join = [first.address, ...world.nextAddresses(2)];
    if (world.random.chance(0.5)) delete first.options.peers;
    await this.#reopen(first);
    await add();
    await add();
  }

  #joinOptions(): Partial<Options> {
    const { members, intents } = this.#world;
    return intents[0]!.options.discovery ? { discovery: true } : { join: members.map(({ address }) => address) };
  }

  #listsMember({ options }: Intent): boolean {
    return this.#world.members.some(({ name }) => options.peers?.[name] !== undefined);
  }

  #relocate(member: Intent): void {
    const world = this.#world;
    world.route(member.address, undefined);
    world.route((member.address = world.newAddress()), member);
    this.#advertise(member);
  }

  #advertise({ name, address, options }: Intent): void {
    options.advertise = address;
    if (options.peers !== undefined) options.peers[name] = address;
  }

  /** With two voters, the first one that restarts may be ready only after the second. */
  async #editLists(moved: Intent): Promise<void> {
    const others = this.#world.members.filter((each) => each !== moved && each.options.peers?.[moved.name]);
    for (const member of others) {
      member.options.peers![moved.name] = moved.address;
      await this.#close(member);
      this.#world.boot(member.name);
    }
    await this.start(...others);
  }

  #forget(member: Intent): void {
    member.isMember = false;
    member.role = undefined;
  }

  #call(change: MemberChange): Promise<null> {
    return this.any.engine.changeMembers(change, control);
  }

  /** The hooks of `leave()` run after the member has given up its vote, and before it is removed. */
  async #maybeDieLeaving(member: Intent): Promise<void> {
    if (!member.isMember || this.voters.length < 2 || !this.#world.random.chance(0.3)) return;
    const peer = handleOf(this.#process(member));
    await new Promise<void>((resolve, reject) => {
      peer.onClose(() => new Promise(() => resolve()));
      peer.leave(control).catch(reject);
    });
    this.#world.die(member.name, 'kill');
  }

  async #reopen(member: Intent): Promise<void> {
    await this.#close(member);
    await this.start(member);
  }

  async #close({ name }: Intent): Promise<void> {
    await this.#world.running.get(name)?.engine.close();
    this.#world.die(name, 'kill');
  }

  #loseDisk({ name }: Intent): void {
    this.#world.die(name, 'kill');
    this.#world.empty(name);
  }

  #process({ name }: Intent): SimMember {
    return this.#world.running.get(name)!;
  }
}
