import type { NetworkCounters } from '@coterie/raft';
import { FaultFamily, shuffled } from './fault-family.js';

/** The network's own counters, with their printed names. */
const counted: readonly (readonly [string, keyof NetworkCounters])[] = [
  ['message lost', 'lost'],
  ['message duplicated', 'duplicated'],
  ['message overtaken', 'overtaken'],
  ['message stale', 'stale'],
  ['message clogged', 'clogged'],
  ['message lost in a reset', 'reset'],
  ['link overflow', 'overflow'],
  ['snapshot interrupted', 'snapshotsBroken'],
];

const calm = {
  loss: 0,
  duplicate: 0,
  reconnect: 0,
  stale: 0,
  tail: 0,
  meanExtraMs: 0,
  minLatencyMs: 0.1,
  maxLatencyMs: 1,
};
/** The longest time that a flapping link stays up or down. */
const flapMs = 400;

type WireDirection = readonly [from: string, to: string];

/** Lost, late, duplicated, reordered and stale messages; cut, clogged and flapping links; connection resets. */
export class NetworkFaults extends FaultFamily {
  override readonly counts = [
    ...counted.map(([name]) => name),
    'link cut',
    'way cut in one direction',
    'partition in halves',
    'member isolated',
    'leader isolated',
    'ring',
    'bridge',
    'deaf member',
    'flapping way',
    'clog',
    'swizzle-clog',
    'connection reset',
    'permanent network failure',
  ];
  /** Incremented when everything is healed, which cancels the scheduled actions. */
  #epoch = 0;
  /** A world may start this family several times. */
  readonly #countedBefore = { ...this.world.network.counters };

  override start(): void {
    this.#setFaults();
    if (this.world.names.length < 2) return;
    const random = this.random;
    const kinds = this.#kinds().filter(() => random.chance(0.6));
    const meanMs = random.pick([0, 3000, 8000, 8000, 30_000]);
    if (meanMs > 0 && kinds.length > 0) {
      const longestMs = random.pick([3000, 6000, 6000, 30_000]);
      this.strikes(meanMs, () => random.pick(kinds)(random.nextInt(longestMs)));
    }
    this.strikes(random.pick([0, 500, 5000]), () => this.#reset());
  }

  /** Heals the core's links. Every other member gets at most one permanent network failure. */
  override freeze(core: ReadonlySet<string>): void {
    this.#heal();
    for (const name of this.world.names) if (!core.has(name)) this.#failPermanently(name, [...core]);
  }

  override stop(): void {
    this.#heal();
  }

  /** Latencies stay well below the election timeout, so that elections can succeed. */
  #setFaults(): void {
    const random = this.random;
    const shortMs = this.world.parameters.options.electionTimeoutMs / 50;
    const minLatencyMs = random.pick([0.1, 1, shortMs]);
    this.world.network.setFaults({
      loss: random.pick([0, 0, 0.01, 0.1, 0.3]),
      duplicate: random.pick([0, 0, 0.05, 0.5]),
      reconnect: random.pick([0, 0, 0.02, 0.5]),
      stale: random.pick([0, 0, 0.01, 0.1]),
      staleMs: random.pick([1000, 10_000, 60_000]),
      minLatencyMs,
      maxLatencyMs: minLatencyMs + random.pick([0, 1, shortMs]),
      meanExtraMs: random.pick([0, 0, 1, shortMs]),
      tail: random.pick([0, 0, 0.01, 0.1]),
    });
  }

  #heal(): void {
    if (!this.stopped) {
      const { counts, network } = this.world;
      for (const [name, key] of counted) counts.add(name, network.counters[key] - this.#countedBefore[key]);
    }
    this.stopped = true;
    this.#epoch++;
    const { network } = this.world;
    network.heal();
    network.unclog();
    network.setFaults(calm);
  }

  /** Runs `act` after a delay, unless everything is healed first. */
  #later(ms: number, act: () => void): void {
    const epoch = this.#epoch;
    this.world.time.schedule(ms, () => {
      if (epoch === this.#epoch) act();
    });
  }

  // ------------------------------------------------------------------------------------------------------------- kinds

  #kinds(): ((forMs: number) => void)[] {
    return [
      (ms) => this.#partition('partition in halves', this.#halves(), ms),
      (ms) => this.#partition('member isolated', this.#around(this.random.pick(this.world.names)), ms),
      (ms) => this.#isolateLeader(ms),
      (ms) => this.#partition('ring', this.#ring(), ms),
      (ms) => this.#bridge(ms),
      (ms) => this.#deaf(ms),
      (ms) => this.#cut([this.#anyDirection()], ms, 'way cut in one direction'),
      (ms) => this.#flap(this.#anyDirection(), this.world.time.now + ms),
      (ms) => this.#clog([this.#anyDirection()], ms),
      (ms) => this.#clog(this.#around(this.random.pick(this.world.names)), ms),
      (ms) => this.#swizzle(ms),
    ];
  }

  /** In both directions, or in one. */
  #partition(what: string, directions: readonly WireDirection[], ms: number): void {
    const way = this.random.nextInt(3);
    const cut = way === 0 ? directions : directions.filter(([from, to]) => from < to === (way === 1));
    this.#cut(cut, ms, what);
  }

  #isolateLeader(ms: number): void {
    const leader = this.world.leader;
    if (leader === undefined) return;
    const around = this.#around(leader.name);
    const way = this.random.nextInt(3);
    const cut = way === 0 ? around : around.filter(([from]) => (from === leader.name) === (way === 1));
    this.#cut(cut, ms, 'leader isolated');
  }

  #deaf(ms: number): void {
    const deaf = this.random.pick(this.world.names);
    const inbound = this.#around(deaf).filter(([, to]) => to === deaf);
    this.#cut(inbound, ms, 'deaf member');
  }

  /** Two sides that share one member. */
  #bridge(ms: number): void {
    const [bridge, ...rest] = shuffled(this.random, this.world.names);
    const left = new Set(rest.slice(0, Math.floor(rest.length / 2)));
    const directions = this.#directions().filter(
      ([a, b]) => a !== bridge && b !== bridge && left.has(a) !== left.has(b),
    );
    this.#cut(directions, ms, 'bridge');
  }

  /** Clogs a random half of the members one by one, then unclogs them in another order (FoundationDB). */
  #swizzle(ms: number): void {
    const half = shuffled(this.random, this.world.names).slice(0, Math.ceil(this.world.names.length / 2));
    this.world.counts.add('swizzle-clog');
    half.forEach((name, i) => this.#later((i * ms) / half.length, () => this.#setClog(this.#around(name), true)));
    shuffled(this.random, half).forEach((name, i) => {
      this.#later(ms + (i * ms) / half.length, () => this.#setClog(this.#around(name), false));
    });
  }

  /** One direction goes up and down, so that a member sends occasionally but never receives in time. */
  #flap(way: WireDirection, untilMs: number): void {
    this.world.counts.add('flapping way');
    const turn = (open: boolean): void => {
      if (open) this.#open([way]);
      else this.#close([way]);
      if (open && this.world.time.now >= untilMs) return;
      this.#later(1 + this.random.nextInt(flapMs), () => turn(!open));
    };
    turn(false);
  }

  #reset(): void {
    const { links, network, counts } = this.world;
    // Preferably during a snapshot transfer.
    const [moving] = network.transfers;
    const [a, b] = moving ?? this.#anyDirection().map((name) => links.get(name)!);
    const lost = network.counters.reset;
    network.reset(a, b);
    // Count it only if something was in flight.
    if (moving !== undefined || network.counters.reset > lost) counts.add('connection reset');
  }

  /** Gives a member a random permanent network failure, or none. */
  #failPermanently(name: string, core: readonly string[]): void {
    const around = this.#around(name);
    const failure = this.random.nextInt(6);
    if (failure === 0) return;
    this.world.counts.add('permanent network failure');
    if (failure === 1) this.#close(around);
    else if (failure === 2) this.#close(around.filter(([, to]) => to === name));
    else if (failure === 3) this.#close(around.filter(([from]) => from === name));
    else if (failure === 4) this.#flap([this.random.pick(core), name], Infinity);
    else this.#flap([name, this.random.pick(core)], Infinity);
  }

  // -------------------------------------------------------------------------------------------------------- directions

  #cut(directions: readonly WireDirection[], ms: number, what: string): void {
    // A ring of three or a bridge of two cuts nothing, and is not counted.
    if (directions.length === 0 || ms === 0) return;
    this.world.counts.add(what);
    this.#close(directions);
    this.#later(ms, () => this.#open(directions));
  }

  #clog(directions: readonly WireDirection[], ms: number): void {
    if (ms === 0) return;
    this.world.counts.add('clog');
    this.#setClog(directions, true);
    this.#later(ms, () => this.#setClog(directions, false));
  }

  #close(directions: readonly WireDirection[]): void {
    for (const [from, to] of directions) this.world.cut(from, to);
  }

  #open(directions: readonly WireDirection[]): void {
    const { links, network } = this.world;
    for (const [from, to] of directions) network.heal(links.get(from), links.get(to));
  }

  #setClog(directions: readonly WireDirection[], on: boolean): void {
    const { links, network } = this.world;
    for (const [from, to] of directions) {
      if (on) network.clog(links.get(from)!, links.get(to)!);
      else network.unclog(links.get(from), links.get(to));
    }
  }

  #directions(): WireDirection[] {
    const { names } = this.world;
    return names.flatMap((from) => names.filter((to) => to !== from).map((to) => [from, to] as const));
  }

  #anyDirection(): WireDirection {
    return this.random.pick(this.#directions());
  }

  #around(name: string): WireDirection[] {
    return this.#directions().filter(([from, to]) => from === name || to === name);
  }

  #halves(): WireDirection[] {
    const { names } = this.world;
    const left = new Set(shuffled(this.random, names).slice(0, 1 + this.random.nextInt(names.length - 1)));
    return this.#directions().filter(([from, to]) => left.has(from) !== left.has(to));
  }

  /** The links between members that are not neighbours in a random circle. */
  #ring(): WireDirection[] {
    const order = shuffled(this.random, this.world.names);
    const follows = (a: string, b: string): boolean => (order.indexOf(a) + 1) % order.length === order.indexOf(b);
    return this.#directions().filter(([from, to]) => !follows(from, to) && !follows(to, from));
  }
}
