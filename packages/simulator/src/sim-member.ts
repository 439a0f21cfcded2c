import { guardedLogger } from '@coterie/kv';
import { LinkDirectory, PeerEngine, type Identity, type MemberLog, type PeerParts } from '@coterie/peer/parts';
import { firstFeatureLevel, newestFeatureLevel } from '@coterie/kv/commands';
import type { MemoryNetwork, Message, NodeId, RaftEvent, RaftNotice, Transport } from '@coterie/raft';
import type { ProcessTime, SeededRandom, VirtualTime } from '@coterie/raft/testing';
import type { ClientHost } from './clients/client-host.js';
import { failingTransport } from './sim-failpoints.js';
import { simStorage, type SimMachine } from './sim-storage.js';
import type { SimParameters } from './sim-swarm.js';
import { SimTransport } from './sim-transport.js';

/** The wall-clock time at the start of a simulation, in ms since 1970. */
export const epochMs = 1_800_000_000_000;

/** What is lost: the process, also the machine's power, or also its disk. */
export type Death = 'kill' | 'power' | 'wipe';

/** The hooks through which the safety checks observe a member. */
export interface MemberChecks {
  watchLog(member: SimMember, log: MemberLog, identity: Identity): MemberLog;
  watchTransport(member: SimMember, transport: Transport): Transport;
  logErased(member: SimMember): void;
  checkpointed(member: SimMember, index: number): void;
}

export const noChecks: MemberChecks = {
  watchLog: (_, log) => log,
  watchTransport: (_, transport) => transport,
  logErased: () => undefined,
  checkpointed: () => undefined,
};

/** Replaces the static member list, for a world whose members change. */
export interface Placement {
  /** Creates the process's end of the network. */
  transport(process: ProcessTime): Transport;
  /** Overrides the peer's configuration. */
  parts(process: ProcessTime): Partial<PeerParts>;
}

/** What a member's process needs from its world. */
interface MemberWorld {
  readonly time: VirtualTime;
  readonly random: SeededRandom;
  readonly network: MemoryNetwork;
  readonly peers: Readonly<Record<string, string>>;
  readonly parameters: SimParameters;
  readonly alive: readonly SimMember[];
}

/** How a world configures and observes one process. */
interface MemberHooks {
  readonly checks: MemberChecks;
  readonly placement: Placement | undefined;
  onDelivered?(member: SimMember, message: Message): void;
  onEvent?(member: SimMember, event: RaftEvent | RaftNotice): void;
  onCondemned?(member: SimMember, reason: string): void;
  onRebuilt?(member: SimMember): void;
  onIdentityReset?(member: SimMember, id: NodeId): void;
}

/** One run of one member's process, on the machine that outlives it. */
export class SimMember implements ClientHost {
  /** This process gave up its id. The `identity` check judges whether it had a reason. */
  gaveUpId = false;
  /** How many rebuilds of its store this process has completed. */
  rebuilds = 0;
  /** Whether a shutdown has begun while clients are still calling. */
  closing = false;
  readonly name: string;
  readonly machine: SimMachine;
  readonly engine: PeerEngine;
  readonly process: ProcessTime;
  readonly transport: SimTransport;
  /** Whether this process holds the cluster at the first feature level. */
  readonly holdsLevel: boolean;
  readonly keepsAnchor: boolean;
  readonly #abandonDisks: () => void;
  #dead = false;

  constructor(name: string, machine: SimMachine, world: MemberWorld, hooks: MemberHooks) {
    this.name = name;
    this.machine = machine;
    machine.booted();
    const dead = (): boolean => this.#dead;
    const process = (this.process = world.time.process(dead));
    const { clock, turns } = process;
    const { checks, placement } = hooks;
    const { checkpointBytes, checkpointBatchBytes, segmentBytes, watchBytes, watchSteps, options, core } =
      world.parameters;
    const { leaderPriorities, integrity, heldMs } = world.parameters;
    this.holdsLevel = name === Object.keys(world.peers).at(-1) && world.time.now < heldMs;
    // Beside the holder, every process serves at any level, as 0.9.0 does. That writes the log of an old release.
    const isOld = world.time.now < heldMs || world.alive.some(({ holdsLevel }) => holdsLevel);
    const wallMs = (): number => epochMs + process.wallOffsetMs + clock.now();
    this.keepsAnchor = world.parameters.anchors && machine.keepsAnchor;
    const disks = simStorage(machine, {
      process,
      dead,
      clocks: this.keepsAnchor ? machine.clocks(wallMs) : undefined,
      limits: { checkpointBytes, checkpointBatchBytes, segmentBytes },
      watchLog: (log, identity) => checks.watchLog(this, log, identity),
      logErased: () => checks.logErased(this),
      identityReset: (id) => hooks.onIdentityReset?.(this, id),
      condemned: (reason) => hooks.onCondemned?.(this, reason),
      rebuilt: () => hooks.onRebuilt?.(this),
      checkpointed: (index) => checks.checkpointed(this, index),
    });
    this.#abandonDisks = () => disks.abandon();
    const links = checks.watchTransport(this, placement?.transport(process) ?? world.network.transport());
    this.transport = new SimTransport(failingTransport(links, machine.pass), process, (message) =>
      hooks.onDelivered?.(this, message),
    );
    const observer = (event: RaftEvent | RaftNotice): void => {
      if (this.#dead) return;
      machine.pass(`raft.${event.type}`, () => {
        if (!this.#dead) hooks.onEvent?.(this, event);
      });
    };
    this.engine = new PeerEngine({
      name,
      clusterId: 'sim',
      url: world.peers[name]!,
      peers: world.peers,
      ports: {
        clock,
        turns,
        random: world.random,
        wall: { wallMs },
      },
      storage: disks.storage,
      transport: this.transport.port,
      options,
      core: { ...core, leaderPriority: leaderPriorities[Object.keys(world.peers).indexOf(name)] ?? 0 },
      // Bookmark every few writes, because a run has at most thousands.
      limits: { watchBytes, watchSteps, progressRevisions: 20 },
      integrity,
      history: { revisions: 1_000_000, ms: 1e9, bytes: 1e9 },
      featureLevel: newestFeatureLevel,
      ...(this.holdsLevel ? { featureLevelMax: firstFeatureLevel } : {}),
      ...(isOld ? { servedLevel: firstFeatureLevel } : {}),
      requestTimeoutMs: 10_000,
      closeTimeoutMs: 5000,
      logger: guardedLogger(undefined),
      observer,
      notices: observer,
      ...placement?.parts(process),
    });
  }

  /** Whether it has learned of its removal and stopped itself. */
  get removed(): boolean {
    return this.engine.status.state === 'removed';
  }

  get stopped(): boolean {
    const { status, network } = this.engine;
    // A solo peer has no member to copy from. It fails as soon as it has closed its damaged store.
    if (status.state === 'rebuilding' && network.view.directory.others.length === 0) return true;
    return this.closing || ['failed', 'removed', 'closed'].includes(status.state);
  }

  get dead(): boolean {
    return this.#dead;
  }

  get applied(): NonNullable<ClientHost['applied']> {
    const machine = this.engine.replica?.machine;
    return { index: machine?.stateHash().index ?? Infinity, revision: machine?.revision ?? Infinity };
  }

  /** Ends the process immediately. */
  die(how: Death): void {
    this.#dead = true;
    this.#abandonDisks();
    // A dead process's sockets break, but a memory transport must be closed explicitly.
    void this.transport.port.close();
    this.machine.stop(how);
  }
}

/** The link id that the transports use for each name in a static list. */
export function linkIds(peers: Readonly<Record<string, string>>): ReadonlyMap<string, number> {
  const first = Object.keys(peers)[0]!;
  return new Map(new LinkDirectory(first, peers).links.map((link) => [link.name, link.id]));
}
