import { RemoteEngine, type ClientPorts, type MemberLink } from '@coterie/client';
import { guardedLogger } from '@coterie/kv';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { defaultHistoryLimits } from '@coterie/mvcc/parts';
import { PeerEngine, PortStorage } from '@coterie/peer/parts';
import { completeNodeOptions, type RaftEvent } from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import type { Network } from '../capacities/shaped-transport.js';
import { SimCounts } from '../sim-counts.js';
import { epochMs } from '../sim-member.js';
import { simPorts } from '../sim-storage.js';
import { through } from '../through.js';
import { dialHost, overPort } from './connections.js';
import type { ChannelParameters } from './draw-channels.js';
import { faultyTransport } from './faulty-transport.js';
import { Handle } from './handle.js';
import { Host, HostProcess, urlOf } from './host.js';
import { Ledger } from './ledger.js';
import { LinkFaults } from './link-faults.js';
import { Usage } from './usage.js';
import type { WorldParts } from './world-parts.js';

const defaults = { requestTimeoutMs: 10_000, patient: true, logger: guardedLogger(undefined) };
const closeTimeoutMs = 5_000;
const storeLimits = { checkpointBytes: 1 << 20, checkpointBatchBytes: 1 << 16, segmentBytes: 1 << 16 };

/** Members and clients whose processes start and stop, on a network with bandwidths and faults. */
export class ChannelsWorld implements WorldParts {
  readonly time: VirtualTime = new VirtualTime();
  readonly problems: string[] = [];
  readonly counts: SimCounts = new SimCounts();
  /** The faults of the current round, for a report. */
  trace: string[] = [];
  readonly listeners: Network['listeners'] = new Map();
  readonly traffic: Network['traffic'] = { first: 0, again: 0 };
  readonly usage: Usage = new Usage();
  readonly ledger: Ledger = new Ledger(this);
  readonly random: SeededRandom;
  readonly links: LinkFaults;
  /** Without those whose removal is complete. */
  hosts: Host[] = [];
  snapshotBytes = 0;
  leaderChanges = 0;
  /** Called for each handle of a process that starts. */
  onHandle: (handle: Handle) => void = () => undefined;
  #handles: Handle[] = [];
  readonly #byUrl = new Map<string, Host>();
  readonly #founders: Readonly<Record<string, string>>;
  /** Whether a sole founder has restarted with `join`. */
  #founderHasJoin = false;

  constructor(
    seed: number,
    readonly drawn: ChannelParameters,
  ) {
    this.random = new SeededRandom(seed);
    this.links = new LinkFaults(this.random);
    const founders = Array.from({ length: drawn.voters }, () => this.addHost('founder'));
    this.#founders = Object.fromEntries(founders.map(({ name }) => [name, urlOf(name)]));
    for (let n = 0; n < drawn.learners; n++) this.addHost('learner');
    for (let n = 0; n < drawn.clients; n++) this.addHost('client');
  }

  /** A sole founder admits no voter without `join`. */
  get admitsVoters(): boolean {
    return Object.keys(this.#founders).length > 1 || this.#founderHasJoin;
  }

  get members(): readonly Host[] {
    return this.hosts.filter(({ role }) => role !== 'client');
  }

  get leader(): Host | undefined {
    return this.hosts.find(({ running }) => running?.member?.status.role === 'leader');
  }

  /** The open handles of all running processes. */
  get handles(): readonly Handle[] {
    return this.#handles.filter(({ isOpen }) => isOpen);
  }

  handlesOf(owner: HostProcess): readonly Handle[] {
    return this.#handles.filter((handle) => handle.owner === owner);
  }

  report(problem: string): void {
    if (this.problems.length < 5) this.problems.push(`at ${(this.time.now / 1000).toFixed(3)} s: ${problem}`);
  }

  /** In a process, it ends late if that is paused, and never if it dies. */
  sleep(ms: number, within?: HostProcess): Promise<void> {
    return new Promise((resolve) => this.time.schedule(ms, () => (within ? within.process.run(resolve) : resolve())));
  }

  hostAt(url: string): Host | undefined {
    return this.#byUrl.get(url);
  }

  addHost(role: Host['role']): Host {
    const host = new Host(`${role === 'client' ? 'c' : 'm'}${this.#byUrl.size}`, role, this, this.drawn.roundTripMs);
    this.#byUrl.set(urlOf(host.name), host);
    this.hosts.push(host);
    return host;
  }

  start(host: Host): void {
    const owner = (host.running = new HostProcess(host, this.time));
    if (host.role === 'client') this.#startClient(owner);
    else this.#startMember(owner);
    for (const handle of this.handlesOf(owner)) this.onHandle(handle);
  }

  /** The OS closes a killed process's sockets. After a power loss, the far ends are not notified. */
  kill(owner: HostProcess, how: 'kill' | 'power'): void {
    if (owner.dead) return;
    owner.dead = true;
    for (const handle of this.handlesOf(owner)) handle.abandon();
    this.#handles = this.#handles.filter((handle) => handle.owner !== owner);
    if (how === 'kill') for (const socket of owner.sockets) socket.terminate();
    owner.abandon();
    owner.host.disks.stop(how);
    owner.host.running = undefined;
  }

  async close(owner: HostProcess): Promise<void> {
    await Promise.race([
      Promise.all(this.handlesOf(owner).map((handle) => handle.close())),
      this.sleep(closeTimeoutMs),
    ]);
    if (!owner.dead) await Promise.race([owner.close(), this.sleep(4 * closeTimeoutMs)]);
    this.kill(owner, 'kill');
  }

  #startMember(owner: HostProcess): void {
    const { host, process } = owner;
    const { name, role } = host;
    const clock = this.usage.watched(process.clock);
    const disks = simPorts(host.disks, { process, dead: () => owner.dead, limits: storeLimits });
    const transport = faultyTransport(this, owner);
    const storage = new PortStorage(disks.ports);
    const isSoleFounder = role === 'founder' && Object.keys(this.#founders).length === 1;
    if (isSoleFounder) this.#founderHasJoin ||= storage.inspect()?.memberId !== undefined;
    const hasJoin = role !== 'founder' || this.#founderHasJoin;
    const engine = (owner.member = new PeerEngine({
      ...defaults,
      name,
      clusterId: 'sim',
      url: urlOf(name),
      peers: role === 'founder' ? this.#founders : {},
      join: hasJoin ? () => Object.values(this.#founders) : undefined,
      learner: role === 'learner',
      ports: { clock, turns: process.turns, random: this.random, wall: { wallMs: () => epochMs + clock.now() } },
      storage,
      transport,
      options: completeNodeOptions({}),
      core: {},
      limits: {},
      history: defaultHistoryLimits,
      featureLevel: newestFeatureLevel,
      closeTimeoutMs,
      observer: (event) => (owner.dead ? undefined : this.#observe(name, event)),
    }));
    owner.close = () => engine.close();
    owner.abandon = () => {
      disks.abandon();
      void transport.close();
    };
    engine.start().catch((error: unknown) => {
      if (this.handlesOf(owner).some(({ isOpen }) => isOpen) && !host.isLeaving)
        this.report(`start: ${name} failed with ${String(error)}`);
    });
    const kinds = this.random.pick([['direct'], ['direct'], ['port'], ['direct', 'port']]);
    for (const kind of kinds)
      this.#handles.push(new Handle(this, owner, kind, kind === 'port' ? overPort(this, owner) : engine));
  }

  #startClient(owner: HostProcess): void {
    const { process } = owner;
    const dial = async (url: string): Promise<MemberLink> => {
      const link = await dialHost(this, owner, url);
      const channelFeed: MemberLink['engine']['channelFeed'] = (request) => {
        handle.connection = { member: this.hostAt(url)! };
        return link.engine.channelFeed(request);
      };
      return through(link, { engine: through(link.engine, { channelFeed }) });
    };
    const ports: ClientPorts = {
      clock: this.usage.watched(process.clock),
      scheduler: process.turns,
      random: () => this.random.next(),
      logger: defaults.logger,
      dial,
      lasting: () => undefined,
    };
    const engine = new RemoteEngine(ports, {
      ...defaults,
      urls: Object.values(this.#founders),
      idleTimeoutMs: 300_000,
    });
    owner.close = () => engine.close(closeTimeoutMs);
    const handle: Handle = new Handle(this, owner, 'client', engine);
    this.#handles.push(handle);
  }

  #observe(name: string, event: RaftEvent): void {
    if (event.type === 'failed') this.report(`failure: ${name} has stopped with ${event.error.message}`);
    if (event.type === 'role' && event.role === 'leader') this.leaderChanges++;
  }
}
