import type { PeerEngine } from '@coterie/peer/parts';
import type { ProcessTime, SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { Machine } from '../capacities/machine.js';
import { SimMachine } from '../sim-storage.js';

/** 1 Gbit/s, in bytes per ms. */
const linkRate = 125_000;

export const urlOf = (name: string): string => `ws://${name}:1`;

/** A machine that runs one member or one client. It outlives its processes. */
export class Host {
  /** Only its network interface is used. */
  readonly machine: Machine;
  readonly disks: SimMachine;
  running: HostProcess | undefined;
  /** The id of the last message before the operator began to remove its member. */
  leavingAt = Infinity;

  constructor(
    readonly name: string,
    readonly role: 'founder' | 'voter' | 'learner' | 'client',
    world: { readonly time: VirtualTime; readonly random: SeededRandom },
    roundTripMs: number,
  ) {
    this.machine = new Machine(world.time, { linkRate, roundTripMs, diskRate: Infinity, syncMs: 0 });
    this.disks = new SimMachine(world.time, world.random);
  }

  get isLeaving(): boolean {
    return this.leavingAt !== Infinity;
  }
}

/** One run of a host's process. */
export class HostProcess {
  readonly process: ProcessTime;
  /** Its ends of the connections between clients and members. */
  readonly sockets = new Set<{ terminate(): void }>();
  /** Undefined in a client. */
  member: PeerEngine | undefined;
  dead = false;
  /** Closes its engine in an orderly way. */
  close: () => Promise<unknown> = () => Promise.resolve();
  /** Releases what a dead process would still hold in the simulation. */
  abandon: () => void = () => undefined;

  constructor(
    readonly host: Host,
    time: VirtualTime,
  ) {
    this.process = time.process(() => this.dead);
  }
}
