import type { MemberLink } from '@coterie/client';
import { connectEngine, onceAborted, serveEngine } from '@coterie/kv';
import { ClientHandler } from '@coterie/peer/parts';
import { SeededRandom, type VirtualTime } from '@coterie/raft/testing';
import { memberSurface, type MemberEngine } from '@coterie/session';
import type { RunUntil } from '../run-until.js';
import type { SimCounts } from '../sim-counts.js';
import type { Death, SimMember } from '../sim-member.js';
import type { SimParameters } from '../sim-swarm.js';
import { RemoteHost } from './remote-host.js';
import { joinEnds, type WireEnd } from './sim-wire.js';

/** Counted, so that a batch shows whether remote clients were tested. */
const remoteCounts = ['client connected', 'client refused', 'client connection lost with its member'] as const;

const dialTimeoutMs = 2000;
/** A member detects a dead connection later than its client, which reconnects before that. */
const clientKeepAliveMs = 1000;
const memberKeepAliveMs = 5000;
const closeTimeoutMs = 10_000;

/** The part of the simulated world that remote clients use. */
interface Cluster {
  readonly time: VirtualTime;
  readonly parameters: SimParameters;
  readonly peers: Readonly<Record<string, string>>;
  readonly running: ReadonlyMap<string, SimMember>;
  readonly counts: SimCounts;
  readonly problems: readonly string[];
  readonly events: { on(name: 'death', fn: (member: SimMember, how: Death) => void): unknown };
  note(text: string): void;
  report(problem: string): void;
}

/** An open connection. */
interface Wire {
  readonly host: RemoteHost;
  readonly member: SimMember;
  readonly ends: readonly [client: WireEnd, member: WireEnd];
}

/** The remote clients' processes, and the network between them and the members. */
export class RemoteHosts {
  /** The running processes, by name. */
  readonly running = new Map<string, RemoteHost>();
  /** A firewall: other connections are refused. */
  reaches = (client: string, member: string): boolean =>
    !this.confined.has(client) || this.confined.get(client) === member;
  /** Clients that reach only this member, or none. Their connections are not reset, so that timeouts can expire. */
  readonly confined = new Map<string, string | undefined>();
  /** The mean one-way latency. */
  latencyMs = 1;
  readonly #world: Cluster;
  readonly #random: SeededRandom;
  readonly #cuts = new Set<string>();
  readonly #connections = new WeakMap<object, number>();
  #wires: Wire[] = [];

  constructor(world: Cluster, seed: number) {
    this.#world = world;
    this.#random = new SeededRandom(Math.imul(seed, 0x2c1b3c6d) ^ 0xc11e);
    if (world.parameters.remotes > 0) world.counts.declare(remoteCounts);
    for (let i = 0; i < world.parameters.remotes; i++) this.boot(`r${i}`);
    world.events.on('death', (member, how) => this.#memberDied(member, how));
  }

  get alive(): readonly RemoteHost[] {
    return [...this.running.values()];
  }

  /** How many connections members have accepted from this process. */
  connections(host: object): number {
    return this.#connections.get(host) ?? 0;
  }

  boot(name: string): void {
    const random = this.#random;
    // A restored cluster may run on any machine, and clients find it only at an address that they know.
    const share = this.#world.parameters.operations === undefined ? 0.8 : 1;
    const urls = Object.values(this.#world.peers).filter(() => random.chance(share));
    const host = new RemoteHost(name, {
      time: this.#world.time,
      random,
      urls: urls.length > 0 ? urls : Object.values(this.#world.peers),
      idleTimeoutMs: random.pick([300, 5000, 300_000]),
      dial: (from, url, signal) => this.#dial(from, url, signal),
      report: (problem) => this.#world.report(problem),
    });
    this.running.set(name, host);
    this.#world.note(`boot ${name}`);
  }

  /** Kills a process. Its sockets close, unless `silently` simulates the loss of its machine. */
  kill(name: string, silently: boolean): void {
    const host = this.running.get(name);
    if (host === undefined) return;
    this.#world.note(`kill ${name}`);
    this.running.delete(name);
    for (const wire of this.#wires) if (wire.host === host && !silently) wire.ends[0].terminate();
    host.die();
  }

  /** Cuts one direction between a client and a member until `heal`. */
  cut(from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`);
  }

  /** Without arguments, heals all directions. */
  heal(from?: string, to?: string): void {
    if (from === undefined || to === undefined) this.#cuts.clear();
    else this.#cuts.delete(`${from}>${to}`);
  }

  /** Breaks a client's connections mid-transfer. @returns whether it had any */
  reset(host: RemoteHost): boolean {
    if (this.confined.has(host.name)) return false;
    const wires = this.#wires.filter((wire) => wire.host === host && !wire.ends[0].closed);
    for (const { member, ends } of wires) {
      host.process.run(() => ends[0].terminate());
      member.process.run(() => ends[1].terminate());
    }
    return wires.length > 0;
  }

  /** Closes the clients, which must finish in time and leave no calls or timers behind. */
  async finish(openCalls: (host: RemoteHost) => number, runUntil: RunUntil): Promise<void> {
    const { alive } = this;
    let closed = 0;
    for (const host of alive) void host.close(closeTimeoutMs).then(() => closed++);
    const over = (): boolean => closed === alive.length && alive.every((host) => openCalls(host) === 0);
    const done = await runUntil(over, 2 * closeTimeoutMs);
    if (this.#world.problems.length > 0) return;
    if (!done) this.#world.report(`remote clients do not close, or leave calls without an answer`);
    for (const { name, process } of alive)
      if (process.timers > 0) this.#world.report(`leak: ${name} is closed and ${process.timers} of its timers run`);
    this.running.clear();
  }

  // ------------------------------------------------------------------------------------------------------- connections

  #dial(host: RemoteHost, url: string, signal: AbortSignal): Promise<MemberLink> {
    const { time, peers, running, counts } = this.#world;
    const name = Object.keys(peers).find((each) => peers[each] === url)!;
    const isCut = (): boolean => this.#isCut(host.name, name) || this.#isCut(name, host.name);
    return new Promise((resolve, reject) => {
      let open = true;
      const fail = (why: string): void => {
        open = false;
        unlisten();
        reject(new Error(`${url}: ${why}`));
      };
      const unlisten = onceAborted(signal, () => fail('given up'));
      const later = (ms: number, fn: () => void): void => time.schedule(ms, () => host.process.run(fn));
      later(dialTimeoutMs, () => fail('does not answer'));
      time.schedule(this.#latency(), () => {
        if (isCut() || !open) return;
        const member = running.get(name);
        if (member === undefined || !this.reaches(host.name, name)) {
          counts.add('client refused');
          later(this.#latency(), () => fail('refused'));
          return;
        }
        member.process.run(() => {
          const port = this.#accept(host, member);
          later(this.#latency(), () => {
            if (!open || isCut()) {
              port.terminate();
              return;
            }
            if (port.closed) {
              fail('lost while it was opened');
              return;
            }
            unlisten();
            counts.add('client connected');
            this.#world.note(`${host.name} at ${name}`);
            const connection = connectEngine<MemberEngine>(port, { surface: memberSurface });
            const { engine, closed } = connection;
            resolve({ url, member: name, engine, closed, close: () => connection.close() });
          });
        });
      });
    });
  }

  /** Serves a connection as a member does after authentication. @returns the client's end */
  #accept(host: RemoteHost, member: SimMember): WireEnd {
    const world = { time: this.#world.time, latencyMs: () => this.#latency() };
    this.#connections.set(host, this.connections(host) + 1);
    const ends = joinEnds(
      world,
      { owner: host, cut: () => this.#isCut(host.name, member.name), keepAliveMs: clientKeepAliveMs },
      { owner: member, cut: () => this.#isCut(member.name, host.name), keepAliveMs: memberKeepAliveMs },
    );
    this.#wires = [...this.#wires.filter((wire) => !wire.ends.every(({ closed }) => closed)), { host, member, ends }];
    serveEngine<MemberEngine>(new ClientHandler(member.engine), ends[1], { surface: memberSurface });
    return ends[0];
  }

  #isCut(from: string, to: string): boolean {
    return this.#cuts.has(`${from}>${to}`);
  }

  #latency(): number {
    return this.latencyMs * (0.5 + this.#random.next());
  }

  /** The OS closes a killed process's sockets. After a power loss, the far end is not notified. */
  #memberDied(member: SimMember, how: Death): void {
    for (const wire of this.#wires) {
      if (wire.member !== member) continue;
      if (!wire.ends[0].closed) this.#world.counts.add('client connection lost with its member');
      if (how === 'kill') wire.ends[1].terminate();
    }
  }
}
