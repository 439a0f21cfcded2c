import type { RemoteHost } from '../remote/remote-host.js';
import { FaultFamily } from './fault-family.js';

/** The longest delay before a killed remote client restarts. */
const bootWithinMs = 2000;
/** The longest is well above the request timeout of clients and members. */
const confinedMs = [1000, 4000, 15_000, 25_000];

/** Remote clients whose connections break or go silent, and whose processes pause or die. */
export class ClientFaults extends FaultFamily {
  override readonly counts =
    this.world.parameters.remotes === 0
      ? []
      : [
          'client connection reset',
          'client cut off',
          'client cut off in one direction',
          'client paused',
          'client killed',
          'client slow',
          'client without a reachable member',
          'client with one reachable member',
        ];
  /** Each ends a partition of a member. */
  readonly #heals = new Set<() => void>();

  override start(): void {
    const { random, world } = this;
    if (world.parameters.remotes === 0) return;
    world.remotes.latencyMs = random.pick([0.2, 1, 5, 30]);
    const longestMs = random.pick([100, 2000, 2000, 10_000]);
    this.strikes(random.pick([0, 500, 5000]), () => this.#reset());
    this.strikes(random.pick([0, 3000, 10_000]), () => this.#cut(1 + random.nextInt(longestMs)));
    this.strikes(random.pick([0, 5000, 20_000]), () => this.#pause(1 + random.nextInt(longestMs)));
    this.strikes(random.pick([0, 10_000, 30_000]), () => this.#kill());
    if (random.chance(0.3)) this.strikes(5000, () => this.#slow());
    // The operations world has its own firewall.
    if (world.parameters.operations !== undefined || random.chance(0.3)) return;
    const everyMs = random.pick([10_000, 60_000]);
    this.strikes(2 * everyMs, () => this.#confine(this.#any(), random.pick([...world.names, undefined])));
    // Stored data is damaged only while all members agree, so a world of damage has no partitions.
    if (world.parameters.damageEveryMs === undefined) this.strikes(everyMs, () => this.#strand());
    world.events.on('rebuild', ({ name }) => {
      for (const host of world.remotes.alive) this.#confine(host, name, random.nextInt(4000));
    });
  }

  override stop(): void {
    super.stop();
    const { remotes, parameters } = this.world;
    remotes.heal();
    remotes.confined.clear();
    for (const heal of this.#heals) heal();
    remotes.latencyMs = 1;
    for (const { process } of remotes.alive) process.resume();
    for (let i = 0; i < parameters.remotes; i++) if (!remotes.running.has(`r${i}`)) remotes.boot(`r${i}`);
  }

  #any(): RemoteHost | undefined {
    const { alive } = this.world.remotes;
    return alive.length === 0 ? undefined : this.random.pick(alive);
  }

  #reset(): void {
    const host = this.#any();
    if (host !== undefined && this.world.remotes.reset(host)) this.world.counts.add('client connection reset');
  }

  /** From one member or all, in one direction or both. */
  #cut(ms: number): void {
    const { random, world } = this;
    const { remotes, names, counts, time } = world;
    const client = `r${random.nextInt(world.parameters.remotes)}`;
    const way = random.nextInt(3);
    counts.add(way === 0 ? 'client cut off' : 'client cut off in one direction');
    const ways = (random.chance(0.5) ? names : [random.pick(names)]).flatMap((name) => [
      ...(way !== 1 ? [[client, name] as const] : []),
      ...(way !== 2 ? [[name, client] as const] : []),
    ]);
    for (const [from, to] of ways) remotes.cut(from, to);
    time.schedule(ms, () => {
      for (const [from, to] of ways) remotes.heal(from, to);
    });
  }

  /** A client reaches only this member, or none, and its connections break. */
  #confine(host: RemoteHost | undefined, to: string | undefined, ms = this.random.pick(confinedMs)): void {
    const { remotes, counts, time } = this.world;
    if (this.stopped || host === undefined || remotes.confined.has(host.name)) return;
    counts.add(to === undefined ? 'client without a reachable member' : 'client with one reachable member');
    remotes.reset(host);
    remotes.confined.set(host.name, to);
    time.schedule(ms, () => remotes.confined.delete(host.name));
  }

  /** A member is partitioned and falls behind. Then it is the only one that a client reaches. */
  #strand(): void {
    const { names, links, network, time } = this.world;
    const [member, ms] = [this.random.pick(names), this.random.pick(confinedMs.slice(1))];
    const others = names.filter((name) => name !== member);
    for (const other of others) this.world.cut(other, member);
    const lagMs = this.random.nextInt(4 * this.world.parameters.options.electionTimeoutMs);
    time.schedule(lagMs, () => this.#confine(this.#any(), member, ms));
    const heal = (): void => {
      if (this.#heals.delete(heal)) for (const other of others) network.heal(links.get(other), links.get(member));
    };
    this.#heals.add(heal);
    time.schedule(lagMs + ms, heal);
  }

  #pause(ms: number): void {
    const host = this.#any();
    if (host === undefined || host.process.paused) return;
    this.world.counts.add('client paused');
    // Leases need clocks that keep running.
    const clockStops = !this.world.parameters.options.leaseReads && this.random.chance(0.3);
    host.process.pause(clockStops ? 'stand' : 'leap');
    this.world.time.schedule(ms, () => host.process.resume());
  }

  #kill(): void {
    const host = this.#any();
    if (host === undefined) return;
    const { remotes, counts, time } = this.world;
    counts.add('client killed');
    remotes.kill(host.name, this.random.chance(0.4));
    time.schedule(this.random.nextInt(bootWithinMs), () => {
      if (!remotes.running.has(host.name)) remotes.boot(host.name);
    });
  }

  #slow(): void {
    this.world.counts.add('client slow');
    this.world.remotes.latencyMs = this.random.pick([0.2, 5, 30, 200]);
  }
}
