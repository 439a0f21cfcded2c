import type { PeerEngine } from '@coterie/peer/parts';
import type { ChannelsWorld } from './channels-world.js';
import type { ChannelFault } from './draw-channels.js';
import type { Host, HostProcess } from './host.js';

const membersMax = 7;
const operatorCall = { timeoutMs: 3_000 };

/** Injects the faults of the channels world. Each resolves when it is over, except for what `LinkFaults.heal` ends. */
export class Faults {
  readonly #world: ChannelsWorld;
  readonly #faults: Readonly<Record<ChannelFault, (owner: HostProcess, ms: number) => unknown>> = {
    loss: () => this.#garble('loss'),
    duplication: () => this.#garble('duplication'),
    reordering: () => this.#garble('reordering'),
    partition: ({ host }) => this.#partition(host),
    'one-way cut': ({ host }) => this.#cutOneWay(host),
    'slow link': ({ host }, ms) => this.#slowDown(host, ms),
    'connection reset': ({ sockets, process }) => process.run(() => sockets.forEach((socket) => socket.terminate())),
    pause: (owner, ms) => this.#pause(owner, ms),
    kill: (owner, ms) => this.#restart(owner, ms, () => this.#world.kill(owner, 'kill')),
    'power loss': (owner, ms) => this.#restart(owner, ms, () => this.#world.kill(owner, 'power')),
    restart: (owner, ms) => this.#restart(owner, ms, () => this.#world.close(owner)),
    join: () => this.#join(),
    removal: () => this.#remove(),
    'change of role': () => this.#changeRole(),
    'leadership transfer': () => this.#onLeader((leader) => leader.transferLeadership({}, operatorCall)),
  };
  /** The processes that are paused or stopping. */
  readonly #busy = new WeakSet<HostProcess>();

  constructor(world: ChannelsWorld) {
    this.#world = world;
  }

  /** Injects one of the seed's faults, which lasts about `ms`. */
  async inject(ms: number): Promise<void> {
    const { random, drawn, hosts, counts } = this.#world;
    const owner = random.pick(hosts).running;
    if (owner === undefined || this.#busy.has(owner) || owner.host.isLeaving) return;
    const fault = random.pick(drawn.faults);
    counts.add(fault);
    this.#world.trace.push(`${(this.#world.time.now / 1000).toFixed(3)} s: ${fault} (${owner.host.name}, ${ms} ms)`);
    await this.#faults[fault](owner, ms);
  }

  #garble(how: 'loss' | 'duplication' | 'reordering'): void {
    this.#world.links.shares[how] = this.#world.random.pick([0.005, 0.05, 0.3]);
  }

  #partition(host: Host): void {
    const { hosts, links, random } = this.#world;
    const side = hosts.filter((each) => each === host || random.chance(0.2));
    for (const inside of side) {
      for (const outside of hosts.filter((each) => !side.includes(each))) {
        links.cut(inside.name, outside.name);
        links.cut(outside.name, inside.name);
      }
    }
  }

  #cutOneWay(host: Host): void {
    const { hosts, links, random } = this.#world;
    const isOutgoing = random.chance(0.5);
    for (const { name } of random.chance(0.5) ? hosts : [random.pick(hosts)]) {
      if (isOutgoing) links.cut(host.name, name);
      else links.cut(name, host.name);
    }
  }

  #slowDown(host: Host, forMs: number): Promise<void> {
    const rate = this.#world.random.pick([0, 50, 250]);
    host.machine.suffer({ machines: [], part: 'linkRate', rate, afterMs: 0, forMs });
    return this.#world.sleep(forMs);
  }

  async #pause(owner: HostProcess, ms: number): Promise<void> {
    this.#busy.add(owner);
    owner.process.pause('leap');
    await this.#world.sleep(ms);
    owner.process.resume();
    this.#busy.delete(owner);
  }

  async #restart(owner: HostProcess, ms: number, stop: () => unknown): Promise<void> {
    this.#busy.add(owner);
    await stop();
    await this.#world.sleep(ms);
    if (!owner.host.isLeaving) this.#world.start(owner.host);
  }

  #join(): void {
    const world = this.#world;
    if (world.members.length >= membersMax) return;
    const role = world.random.pick(['voter', 'learner'] as const);
    world.start(world.addHost(world.admitsVoters ? role : 'learner'));
  }

  /** The members that have joined. Founders stay, because clients and new members know only their addresses. */
  #joined(): Host | undefined {
    const { members, random } = this.#world;
    const joined = members.filter(
      ({ role, isLeaving, running }) => role !== 'founder' && !isLeaving && running?.member?.status.state === 'ready',
    );
    return joined.length === 0 ? undefined : random.pick(joined);
  }

  /** The process runs until its removal is complete, and a little longer. */
  async #remove(): Promise<void> {
    const world = this.#world;
    const host = this.#joined();
    if (host === undefined) return;
    host.leavingAt = world.ledger.messages.length - 1;
    const remove = (leader: PeerEngine): Promise<null> =>
      leader.changeMembers({ kind: 'remove', name: host.name }, operatorCall);
    while (!(await this.#onLeader(remove))) {
      // The quorum may need it.
      if (host.running === undefined) world.start(host);
      await world.sleep(500);
    }
    await world.sleep(world.random.pick([0, 1_000]));
    if (host.running !== undefined) world.kill(host.running, 'kill');
    world.hosts = world.hosts.filter((each) => each !== host);
  }

  async #changeRole(): Promise<void> {
    const name = this.#joined()?.name;
    const kind = this.#world.random.pick(['promote', 'demote'] as const);
    if (name !== undefined) await this.#onLeader((leader) => leader.changeMembers({ kind, name }, operatorCall));
  }

  /** @returns whether the call succeeded. It never settles if the leader dies, hence the race. */
  async #onLeader(call: (leader: PeerEngine) => Promise<unknown>): Promise<boolean> {
    const owner = this.#world.leader?.running;
    if (owner === undefined || owner.process.paused) return false;
    const succeeded = call(owner.member!).then(
      () => true,
      () => false,
    );
    return Promise.race([succeeded, this.#world.sleep(2 * operatorCall.timeoutMs).then(() => false)]);
  }
}
