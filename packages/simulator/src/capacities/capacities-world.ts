import { RemoteEngine, type ClientPorts, type MemberLink } from '@coterie/client';
import { createKv, guardedLogger, type Kv, type KvEngine } from '@coterie/kv';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { defaultHistoryLimits } from '@coterie/mvcc/parts';
import { PeerEngine, PortStorage } from '@coterie/peer/parts';
import { completeNodeOptions, type RaftEvent } from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { SimCounts } from '../sim-counts.js';
import { epochMs } from '../sim-member.js';
import { through } from '../through.js';
import { dialMember } from './client-link.js';
import { votersOf, type Capacities } from './draw-capacities.js';
import { scenarioKinds } from './draw-scenario.js';
import { keepsUp } from './keeps-up.js';
import { Machine } from './machine.js';
import { ShapedTransport, type Network } from './shaped-transport.js';

const defaults = { requestTimeoutMs: 10_000, patient: true, logger: guardedLogger(undefined) };
const urlOf = (at: number): string => `ws://m${at}:1`;

/** Members and clients on machines of limited capacity. */
export class CapacitiesWorld implements Network {
  readonly time: VirtualTime = new VirtualTime();
  readonly problems: string[] = [];
  readonly counts: SimCounts = new SimCounts();
  readonly listeners: Network['listeners'] = new Map();
  readonly traffic: Network['traffic'] = { first: 0, again: 0 };
  snapshotBytes = 0;
  leaderChanges = 0;
  /** Writes that failed with the outcome `unknown`. */
  unknown = 0;
  /** Those of the members, and then of the clients. */
  readonly machines: readonly Machine[];
  readonly members: PeerEngine[] = [];
  /** Set once the cluster has formed. From then on, no member may lose its leader. */
  formed = false;
  readonly #random: SeededRandom;
  readonly #peers: Readonly<Record<string, string>>;
  readonly #sentCommands = new WeakSet<Uint8Array>();

  constructor(
    seed: number,
    readonly drawn: Capacities,
  ) {
    this.#random = new SeededRandom(seed);
    this.machines = [...drawn.members, ...drawn.clients].map((capacity) => new Machine(this.time, capacity));
    const length = votersOf(drawn);
    this.#peers = Object.fromEntries(Array.from({ length }, (_, at) => [`m${at}`, urlOf(at)]));
    this.counts.declare(['snapshot', 'backup', 'slow member reported', 'left behind', ...scenarioKinds]);
  }

  report(problem: string): void {
    if (this.problems.length < 5) this.problems.push(`at ${Math.round(this.time.now)} ms: ${problem}`);
  }

  sleep(ms: number): Promise<void> {
    return new Promise((resolve) => this.time.schedule(ms, resolve));
  }

  /** Starts the member or client on this machine, and resolves when it is ready. */
  async start(at: number): Promise<Kv> {
    const engine = at < this.drawn.members.length ? await this.#member(at) : this.#client(at);
    const turns = this.machines[at]!.loop;
    const { clock } = turns;
    return createKv(engine, { clock: { ...clock, wallNow: () => epochMs + clock.now() }, scheduler: turns });
  }

  async dial(from: number, to: number): Promise<MemberLink> {
    const link = await dialMember(this.machines[from]!, this.machines[to]!, this.members[to]!, urlOf(to));
    const engine = through(link.engine, {
      submit: (request) => {
        this.#countCommands(request.commands);
        // Copies, which the member counts by themselves if it forwards them.
        link.engine.submit({ commands: request.commands.map((command) => new Uint8Array(command)) });
      },
    });
    return through(link, { engine });
  }

  async #member(at: number): Promise<KvEngine> {
    const [machine, name, { memoryBytes }] = [this.machines[at]!, `m${at}`, this.drawn];
    const turns = machine.loop;
    const { clock } = turns;
    const engine = (this.members[at] = new PeerEngine({
      ...defaults,
      name,
      clusterId: 'sim',
      url: urlOf(at),
      ...(name in this.#peers ? { peers: this.#peers } : { peers: {}, join: () => Object.values(this.#peers) }),
      learner: !(name in this.#peers) && !this.drawn.join,
      ports: { clock, turns, random: this.#random, wall: { wallMs: () => epochMs + clock.now() } },
      storage: new PortStorage(machine.dataDir(memoryBytes)),
      transport: new ShapedTransport(this, machine),
      options: completeNodeOptions({ lagBytes: this.drawn.lagBytes, electionTimeoutMs: this.drawn.electionTimeoutMs }),
      core: { maxUnappliedBytes: (3 * memoryBytes) / 8 },
      limits: {},
      history: defaultHistoryLimits,
      featureLevel: newestFeatureLevel,
      closeTimeoutMs: 5_000,
      notices: (notice) => this.counts.add('slow member reported', Number('bytesPerSecond' in notice)),
      observer: (event) => this.#observe(at, event),
    }));
    await engine.start();
    while (engine.status.state !== 'ready' || engine.status.featureLevel < newestFeatureLevel) await this.sleep(100);
    const { node } = engine.replica!;
    const submit = node.submit.bind(node);
    node.submit = (commands) => {
      const result = submit(commands);
      if (result.ok && !node.isLeader) this.#countCommands(commands);
      return result;
    };
    return engine;
  }

  #client(at: number): KvEngine {
    const turns = this.machines[at]!.loop;
    const { clock } = turns;
    const ports: ClientPorts = {
      clock,
      scheduler: turns,
      random: () => this.#random.next(),
      logger: defaults.logger,
      dial: (url) => this.dial(at, Number(/\d+/.exec(url)![0])),
      lasting: () => undefined,
    };
    const urls = Object.values(this.#peers).filter(
      (_, member) => keepsUp(this.drawn, member) || !keepsUp(this.drawn, at),
    );
    return new RemoteEngine(ports, { ...defaults, urls, idleTimeoutMs: 300_000 });
  }

  #countCommands(commands: readonly Uint8Array[]): void {
    for (const command of commands) {
      this.traffic[this.#sentCommands.has(command) ? 'again' : 'first'] += command.length;
      this.#sentCommands.add(command);
    }
  }

  #observe(at: number, event: RaftEvent): void {
    const name = `m${at}`;
    const { minority, outage } = this.drawn;
    const isBelowMinimum = minority?.includes(at) ?? outage !== undefined;
    if (event.type === 'failed') this.report(`${name} has failed: ${event.error.message}`);
    if (event.type === 'snapshot' && event.action === 'installed') this.counts.add('snapshot');
    if (event.type === 'role' && this.formed && event.role === 'leader') this.leaderChanges++;
    if (event.type === 'role' && this.formed && !isBelowMinimum && event.leader === 0 && event.term > 0)
      this.report(`election: ${name} is a ${event.role} without a leader`);
  }
}
