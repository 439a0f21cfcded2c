import { EventEmitter } from 'node:events';
import type { DiscoveryParts, Member } from '@coterie/peer/parts';
import { decodeConfChange, type ConfChange, type NodeId, type RaftEvent } from '@coterie/raft';
import type { ProcessTime } from '@coterie/raft/testing';
import { watchedLog } from '../checks/watched-log.js';
import type { MemberChecks, Placement, SimMember } from '../sim-member.js';
import { SimMachine } from '../sim-storage.js';
import { SimWorld } from '../sim-world.js';
import { through } from '../through.js';
import { AddressSpace, AddressTransport, machinesMax } from './address-transport.js';
import { ConfHistory, type Configuration } from './conf-history.js';
import type { MembershipRun } from './draw-membership.js';
import { incarnationOf, type Host } from './host.js';
import type { MembershipParameters } from './membership-parameters.js';

/** A machine without a host, so that network faults always find two machines. */
const spare = 'spare';
const zones = ['east', 'west', 'north'];

interface MembershipEvents {
  /** Once for each committed configuration, before its records are stored in `confs.records`. */
  committed: [next: Configuration];
  /** A leader appends a configuration change of its own. */
  proposed: [leader: SimMember, index: number, change: ConfChange];
}

/** A world whose machines come and go, and whose peers reach each other by address. */
export class MembershipWorld extends SimWorld {
  readonly membership: MembershipParameters;
  readonly confs = new ConfHistory();
  readonly changes = new EventEmitter<MembershipEvents>().setMaxListeners(0);
  /** The uid of the only cluster that may exist. */
  uid: number | undefined;
  /** The highest feature level that a member has applied. */
  featureLevel = 0;
  /** Set if the peers use DNS or a discovery service. */
  discoveryOf: ((host: Host, process: ProcessTime) => DiscoveryParts) | undefined;
  readonly #hosts = new Map<string, Host>();
  readonly #space = new AddressSpace(this.network, this.time, this.random.chance(0.5));
  readonly #zones = this.random.pick([0, 2, 3]);
  #addresses = 0;

  constructor(seed: number, parameters: MembershipRun) {
    super(seed, parameters);
    this.membership = parameters.membership;
    const first = Object.fromEntries([...this.machines.keys()].map((label) => [label, this.newAddress()]));
    const peers = this.membership.formation === 'static' ? first : {};
    for (const [label, url] of Object.entries(first)) this.#addHost(label, { url, peers });
    this.#addMachine(spare);
    this.events.on('raft', (member, event) => this.#onEvent(member, event));
  }

  /** The hosts that exist now, running or not. */
  get hosts(): readonly Host[] {
    return [...this.#hosts.values()].filter(({ gone }) => !gone);
  }

  override get names(): readonly string[] {
    const labels = this.hosts.map(({ label }) => label);
    return labels.length < 2 ? [...labels, spare] : labels;
  }

  /** Whether another machine can be created, with `reserved` more left over. */
  canProvision(reserved = 0): boolean {
    return this.machines.size + reserved < machinesMax;
  }

  hostOf(member: SimMember): Host {
    return this.#hosts.get(member.name)!;
  }

  /** The host whose disk holds this member. */
  holderOf(id: NodeId): Host | undefined {
    const incarnation = this.confs.records.get(id)?.incarnation;
    return incarnation === undefined ? undefined : this.hosts.find((host) => incarnationOf(host) === incarnation);
  }

  /** The host's record in the latest configuration. */
  recordOf(host: Host): Member | undefined {
    return this.confs.members.find(({ incarnation }) => incarnation === incarnationOf(host));
  }

  /** Whether a member is in the static list. A founder's record says so only once a change has rewritten it. */
  isListed({ listed, rev }: Member): boolean {
    return this.membership.formation === 'static' && (listed === true || rev === undefined);
  }

  /** The addresses of the members that run now, as an operator would put them into `cluster.join`. */
  memberUrls(except?: Host): readonly string[] {
    const serves = (host: Host): boolean => this.running.has(host.label) && this.recordOf(host) !== undefined;
    return this.hosts.filter((host) => host !== except && serves(host)).map(({ url }) => url);
  }

  newAddress(): string {
    return `ws://10.0.0.${++this.#addresses}:7000`;
  }

  /** Addresses of machines that are gone or have moved. */
  get freeAddresses(): readonly string[] {
    const used = Array.from({ length: this.#addresses }, (_, i) => `ws://10.0.0.${i + 1}:7000`);
    return used.filter((url) => !this.#space.machines.has(url));
  }

  /** Creates a host with an empty disk, without starting it. */
  provision(config: Partial<Pick<Host, 'name' | 'url' | 'join' | 'learner'>>): Host {
    const count = this.#hosts.size;
    const label = String.fromCharCode(97 + (count % 26)) + (count < 26 ? '' : String(Math.floor(count / 26)));
    this.#addMachine(label);
    return this.#addHost(label, { ...config, url: config.url ?? this.newAddress() });
  }

  /** Gives a stopped host another address. */
  move(host: Host, url: string): void {
    this.#space.machines.delete(host.url);
    this.#space.machines.set(url, this.links.get(host.label)!);
    host.url = url;
  }

  close(member: SimMember): void {
    member.closing = true;
    void member.engine.close();
  }

  destroy(host: Host): void {
    this.note(`destroy ${host.label}`);
    host.gone = true;
    this.die(host.label, 'kill');
    this.#space.machines.delete(host.url);
  }

  /** Starts a host's process, unless it runs or the host is gone. */
  ensureRunning(host: Host): void {
    if (!host.gone) this.bootIfDown(host.label);
  }

  override boot(label: string): SimMember {
    const host = this.#hosts.get(label)!;
    host.applied = 0;
    return this.start(label, through<MemberChecks>(this.checks, { watchLog: this.#watchLog }), this.placementOf(host));
  }

  /** The network and the configuration of the host's next process. */
  placementOf(host: Host): Placement {
    const { label, name, url, peers, join, learner, zone } = host;
    const { joinTimeoutMs, autopilot } = this.membership;
    const config = { name, url, peers, learner, zone, joinTimeoutMs, autopilot, join: join && (() => join) };
    return {
      transport: (process) => new AddressTransport(this.#space, this.links.get(label)!, process),
      parts: (process) => ({ ...config, discovery: this.discoveryOf?.(host, process) }),
    };
  }

  #addMachine(label: string): void {
    this.machines.set(label, new SimMachine(this.time, this.random));
    this.links.set(label, this.machines.size);
  }

  #addHost(label: string, config: Partial<Host> & Pick<Host, 'url'>): Host {
    const host: Host = {
      label,
      name: label,
      machine: this.machines.get(label)!,
      peers: {},
      join: undefined,
      learner: false,
      zone: this.#zones === 0 ? undefined : zones[this.random.nextInt(this.#zones)],
      gone: false,
      applied: 0,
      rolledBack: undefined,
      ...config,
    };
    this.#hosts.set(label, host);
    this.#space.machines.set(host.url, this.links.get(label)!);
    return host;
  }

  readonly #watchLog: MemberChecks['watchLog'] = (member, log, identity) => {
    this.uid ??= identity.uid;
    if (identity.uid !== this.uid && !member.dead)
      this.report(`two clusters: ${member.name} is a member of ${identity.uid}, but ${this.uid} exists`);
    return watchedLog(this.checks.watchLog(member, log, identity), {
      loaded: () => undefined,
      appended: ({ entries }) => {
        const node = member.engine.replica?.node;
        for (const { kind, term, index, data } of entries) {
          if (kind !== 'conf' || member.dead || node?.isLeader !== true || term !== node.term) continue;
          this.changes.emit('proposed', member, index, decodeConfChange(data).change);
        }
        return () => undefined;
      },
    });
  };

  #onEvent(member: SimMember, event: RaftEvent): void {
    const node = member.engine.replica?.node;
    if (node === undefined || (event.type !== 'applied' && event.type !== 'conf')) return;
    // A founder may apply the first configuration while it opens, before its replica is visible.
    if (event.type === 'conf' || this.confs.latest === undefined) {
      const next = this.confs.observe(event.type === 'conf' ? event.index : 0, node);
      if (next !== undefined) {
        this.changes.emit('committed', next);
        for (const record of next.members) this.confs.records.set(record.id, record);
      }
    }
    this.confs.applied(event.index);
    this.featureLevel = Math.max(this.featureLevel, member.engine.replica!.machine.featureLevel);
    const host = this.hostOf(member);
    host.applied = event.index;
    if (event.index > (host.rolledBack?.index ?? Infinity)) host.rolledBack = undefined;
  }
}
