import { EventEmitter } from 'node:events';
import { CoterieError } from '@coterie/errors';
import type { RawEvent } from '@coterie/kv';
import {
  MemoryNetwork,
  type ConfState,
  type Message,
  type NodeId,
  type RaftEvent,
  type RaftNotice,
} from '@coterie/raft';
import { SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { ChangeRecorder } from './checks/change-recorder.js';
import { LeaseLedger } from './checks/lease-ledger.js';
import { SafetyChecks } from './checks/safety-checks.js';
import type { ClientHost } from './clients/client-host.js';
import { FaultAtlas } from './fault-atlas.js';
import { RemoteHosts } from './remote/remote-hosts.js';
import { linkIds, SimMember, type Death, type MemberChecks, type Placement } from './sim-member.js';
import { SimMachine, type DiskCopy } from './sim-storage.js';
import { SimCounts } from './sim-counts.js';
import type { SimParameters } from './sim-swarm.js';

/** The delay before a failed watch is reopened, in ms. */
const attachAgainMs = 20;
const hintCounts = { commit: 'commit learned in an election', logTime: 'log time learned in an election' };
const catchUpCounts = {
  throttled: 'writes throttled for a catch-up',
  logLimit: 'catch-up abandoned',
  timeLimit: 'catch-up abandoned',
};

interface WorldEvents {
  /** A member process starts. */
  boot: [member: SimMember];
  /** A member has just begun to rebuild its store. */
  rebuild: [member: SimMember];
  /** A member process is killed. */
  death: [member: SimMember, how: Death];
  /** Once for each revision, in order, as soon as any member delivers it. */
  revision: [revision: number, events: readonly RawEvent[]];
  /** Every event of every member's Raft node. */
  raft: [member: SimMember, event: RaftEvent];
  /** Every Raft message that reaches a process, even a paused one. */
  message: [member: SimMember, message: Message];
}

/** One simulated cluster: its time, randomness, network, machines and running processes. */
export class SimWorld {
  readonly time = new VirtualTime();
  readonly random: SeededRandom;
  readonly network: MemoryNetwork;
  readonly peers: Readonly<Record<string, string>>;
  /** Each machine's id on the network. */
  readonly links: Map<string, number>;
  readonly machines = new Map<string, SimMachine>();
  readonly running = new Map<string, SimMember>();
  readonly checks: SafetyChecks;
  readonly recorder: ChangeRecorder;
  readonly leases: LeaseLedger;
  readonly counts = new SimCounts();
  readonly problems: string[] = [];
  readonly parameters: SimParameters;
  /** By machine: the id of its member, once that has applied a configuration. */
  readonly enrolled = new Map<string, number>();
  /** Attempted membership changes, including lost disks, which lead to changes. */
  confChanges = 0;
  /** The remote clients' processes. */
  readonly remotes: RemoteHosts;
  readonly events = new EventEmitter<WorldEvents>().setMaxListeners(0);
  /** False if a restore or a recovery may replace the history. `checks`, `recorder` and `leases` are then unused. */
  protected readonly oneHistory: boolean = true;
  #confIndex = 0;
  /** The members of the newest applied configuration. */
  #listed: ReadonlySet<NodeId> = new Set();
  /** Which disks may be damaged or lost. */
  readonly atlas = new FaultAtlas(this);
  /** Handles a member that a disk fault has stopped. */
  onDiskFailure: ((member: SimMember, error: Error) => void) | undefined;
  #hash = 0x811c9dc5;

  constructor(seed: number, parameters: SimParameters, urlOf = (name: string): string => `memory://${name}`) {
    this.random = new SeededRandom(seed);
    this.parameters = parameters;
    this.counts.declare([
      'configuration changed',
      'member replaced in one change',
      'snapshot installed',
      ...Object.values(hintCounts),
      ...Object.values(catchUpCounts),
      'rebuild begun',
      'rebuild ended',
      'core of a part',
      'write of each member of a core',
      'core of all',
    ]);
    this.network = new MemoryNetwork({
      schedule: (ms, fn) => this.time.schedule(ms, fn),
      random: this.random,
      maxFrames: parameters.linkFrames,
      snapshotChunkBytes: parameters.snapshotChunkBytes,
    });
    const names = Array.from({ length: parameters.members }, (_, i) => String.fromCharCode(97 + i));
    this.peers = Object.fromEntries(names.map((name) => [name, urlOf(name)]));
    this.links = new Map(linkIds(this.peers));
    this.checks = new SafetyChecks(parameters.options, (problem) => this.report(problem), this.#mixed);
    const { leaseReads } = parameters.options;
    this.leases = new LeaseLedger((problem) => this.report(problem), this.counts, leaseReads);
    this.recorder = new ChangeRecorder(
      (problem) => this.report(problem),
      (fn) => this.time.schedule(attachAgainMs, fn),
      (revision, events) => {
        this.leases.shown(revision, events);
        this.events.emit('revision', revision, events);
      },
    );
    for (const name of names) this.machines.set(name, new SimMachine(this.time, this.random));
    this.remotes = new RemoteHosts(this, seed);
  }

  get names(): readonly string[] {
    return [...this.machines.keys()];
  }

  get alive(): readonly SimMember[] {
    return [...this.running.values()];
  }

  /** All running processes, which is where clients act. */
  get clientHosts(): readonly ClientHost[] {
    return [...this.alive, ...this.remotes.alive];
  }

  /** The running leader with the highest term. */
  get leader(): SimMember | undefined {
    let found: SimMember | undefined;
    for (const member of this.running.values()) {
      const node = member.engine.replica?.node;
      if (node?.isLeader === true && node.term > (found?.engine.replica?.node.term ?? 0)) found = member;
    }
    return found;
  }

  report(problem: string): void {
    if (this.problems.length < 20) this.problems.push(`at ${(this.time.now / 1000).toFixed(3)} s: ${problem}`);
  }

  /** Mixes an event into the hash, so that any difference between two runs of a seed shows. */
  note(text: string): void {
    let hash = this.#hash;
    for (let i = 0; i < text.length; i++) hash = Math.imul(hash ^ text.charCodeAt(i), 0x01000193);
    this.#hash = Math.imul(hash ^ Math.floor(this.time.now * 1000), 0x01000193);
  }

  get eventHash(): string {
    return (this.#hash >>> 0).toString(16).padStart(8, '0');
  }

  boot(name: string): SimMember {
    return this.start(name, this.checks);
  }

  bootIfDown(name: string): void {
    if (!this.running.has(name)) this.boot(name);
  }

  protected start(name: string, checks: MemberChecks, placement?: Placement): SimMember {
    const member = new SimMember(name, this.machines.get(name)!, this, {
      checks,
      placement,
      onDelivered: (to, message) => {
        this.#onDelivered(message);
        this.events.emit('message', to, message);
      },
      onEvent: (from, event) => this.#onEvent(from, event),
      onCondemned: (from, reason) => this.#onCondemned(from, reason),
      onRebuilt: (from) => this.#onRebuilt(from),
      onIdentityReset: (from, id) => this.#onIdentityReset(from, id),
    });
    this.running.set(name, member);
    this.note(`boot ${name}`);
    if (this.oneHistory) this.recorder.attach(member);
    this.events.emit('boot', member);
    member.engine.start().catch((error: unknown) => {
      if (!member.dead) this.#stopped(member, error as Error, 'does not open');
    });
    return member;
  }

  die(name: string, how: Death): void {
    const member = this.running.get(name);
    if (member === undefined) return;
    if (how === 'wipe') this.atlas.lose(member);
    this.running.delete(name);
    this.note(`${how} ${name}`);
    this.counts.add(how === 'kill' ? 'process killed' : how === 'power' ? 'power lost' : 'disk lost');
    if (how === 'wipe') {
      this.enrolled.delete(name);
      this.confChanges++;
    }
    this.events.emit('death', member, how);
    member.die(how);
  }

  /** Records that a member's disk was corrupted. The replacement disk will join as a new member. */
  damaged(member: SimMember): void {
    member.machine.damaged = true;
    this.atlas.lose(member);
    this.confChanges++;
  }

  /** Kills a member's process and rolls its disks back to this copy. */
  setBack(name: string, copy: DiskCopy): void {
    const member = this.running.get(name)!;
    this.atlas.lose(member);
    this.die(name, 'kill');
    this.note(`set back ${name}`);
    this.counts.add('disk went back in time');
    this.confChanges++;
    member.machine.rollBack(copy);
    this.checks.rolledBack(member);
  }

  cut(from: string, to: string): void {
    this.counts.add('link cut');
    this.note(`cut ${from} ${to}`);
    this.network.cut(this.links.get(from)!, this.links.get(to)!);
  }

  /** A member may stop only if a disk fault explains it. */
  #stopped(member: SimMember, error: Error, what: string): void {
    const code = error instanceof CoterieError ? error.code : undefined;
    this.note(`${member.name} ${what} ${code}`);
    if (member.machine.explains(error)) this.onDiskFailure?.(member, error);
    else this.report(`${member.name} ${what}: ${String(error)}`);
  }

  /** A member reports that its stored state is damaged, or differs from the majority's. */
  #onCondemned(member: SimMember, reason: string): void {
    if (member.dead) return;
    this.note(`${member.name} condemns its store`);
    this.counts.add('rebuild begun');
    for (const fn of this.events.listeners('rebuild')) this.time.schedule(0, () => fn(member));
    if (!member.machine.damaged && !member.machine.allowedErrors.corrupt)
      this.report(`rebuild: ${member.name} condemns its store without a fault of its disk: ${reason}`);
  }

  #onRebuilt(member: SimMember): void {
    const { machine, name } = member;
    this.note(`${name} is rebuilt`);
    this.counts.add('rebuild ended');
    member.rebuilds++;
    this.checks.rebuilt(member);
    if (!machine.healable) return;
    machine.damaged = machine.healable = false;
    this.atlas.spare(this.enrolled.get(name));
  }

  /** A member may give up its id only if its disk lacks what it promised, or the id is no longer listed. */
  #onIdentityReset(member: SimMember, id: NodeId): void {
    this.note(`${member.name} begins anew`);
    this.enrolled.delete(member.name);
    this.checks.restartedAsNewMember(member);
    member.gaveUpId = true;
    const old = member.machine.resetIdentity();
    this.counts.add(old ? 'member with an old disk began anew' : 'replaced member began anew');
    if (!old && this.oneHistory && this.#listed.has(id))
      this.report(`identity: ${member.name} gives up its id, and its disk has all that it promised`);
  }

  #onEvent(member: SimMember, event: RaftEvent | RaftNotice): void {
    this.note(event.type);
    this.note(member.name);
    if ('index' in event) this.#mix(event.index);
    if (event.type === 'applied') {
      const { chain = 0 } = member.engine.replica?.machine.stateHash() ?? {};
      this.#mix(chain);
      if (this.oneHistory) this.leases.applied(member);
    }
    if (event.type === 'role') {
      this.note(event.role);
      this.#mix(event.term);
    }
    // The reason for a rebuild has already been checked.
    const rebuilding = member.engine.status.state === 'rebuilding';
    if (event.type === 'failed' && !rebuilding) this.#stopped(member, event.error, 'stopped itself');
    if (event.type === 'conf') this.#onConf(member, event.index, event.conf);
    if (event.type === 'snapshot' && event.action === 'installed') this.counts.add('snapshot installed');
    if (event.type === 'hint') this.counts.add(hintCounts[event.action]);
    if (event.type === 'catchUp') this.counts.add(catchUpCounts[event.action]);
    if (this.oneHistory) this.checks.onEvent(member, event);
    if (event.type === 'hint' || event.type === 'catchUp') return;
    this.events.emit('raft', member, event);
  }

  /** Length and first letter distinguish the message types. */
  #onDelivered({ type, from, to, term, ...rest }: Message): void {
    this.#mixed((type.length << 8) ^ type.charCodeAt(0), from * 64 + to, term);
    if ('index' in rest && typeof rest.index === 'number') this.#mix(rest.index);
    if (type === 'append' && 'prevIndex' in rest) this.#mix(rest.prevIndex);
  }

  /** Counts each configuration once, when the first member applies it. */
  #onConf(member: SimMember, index: number, { voters, votersOutgoing, learners }: ConfState): void {
    this.enrolled.set(member.name, member.engine.replica?.identity.memberId ?? 0);
    if (index <= this.#confIndex) return;
    this.#confIndex = index;
    this.#listed = new Set([...voters, ...votersOutgoing, ...learners]);
    this.counts.add('configuration changed');
    const comes = votersOutgoing.length > 0 && voters.some((id) => !votersOutgoing.includes(id));
    if (comes && votersOutgoing.some((id) => !voters.includes(id))) this.counts.add('member replaced in one change');
  }

  #mix(value: number): void {
    this.#hash = Math.imul(this.#hash ^ value, 0x01000193);
  }

  /** Mixes three numbers and the current time into the hash. */
  readonly #mixed = (a: number, b: number, c: number): void => {
    this.#mix(a);
    this.#mix(b);
    this.#mix(c);
    this.#mix(Math.floor(this.time.now * 1000));
  };
}
