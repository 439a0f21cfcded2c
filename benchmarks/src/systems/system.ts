import type { ChildProcess } from 'node:child_process';
import type { Delays } from '../delays/delays.js';
import type { Mark } from '../load/worker-messages.js';
import type { Worker } from '../load/worker.js';

/** What a system is started with. */
export interface SystemOptions {
  /** Its data, on the disk that is measured. */
  readonly folder: string;
  readonly signal: AbortSignal;
  /** For the Node of its processes, where they are ours. */
  readonly execArgv?: readonly string[];
  /** The cluster's size, for Coterie and etcd. Default: 3. */
  readonly members?: number;
  /** Coterie's option of that name. */
  readonly leaseReads?: boolean;
  /** Coterie's option of that name. etcd never compacts here. */
  readonly autoCompact?: boolean;
  /** Each Coterie member's budget. */
  readonly memoryBytes?: number | undefined;
  /** Between and within the members of Coterie and etcd. */
  readonly delays?: Delays | undefined;
  /** The folder of another build of Coterie to run, from `installOtherBuild`. */
  readonly build?: string | undefined;
}

/** The names of a cluster's members: a, b, c and so on. */
export const memberNames = (count = 3): string[] => Array.from({ length: count }, (_, i) => (10 + i).toString(36));

/** A replicated store, or what stands for one, in processes of its own: three members, every put synced by two. */
export interface System {
  readonly name: string;
  readonly members: number;
  /** Why it cannot be measured here; undefined when it can. */
  unavailable(): string | undefined;
  start(options: SystemOptions): Promise<RunningSystem>;
}

/** What a system did since its last mark. */
export interface SystemMark {
  /** Of the processes that carry load, in their order. */
  readonly loaders: readonly Mark[];
  /** Of the member that leads. */
  readonly leader: Mark;
  /** CPU of all processes that serve. Unknown for a cluster that runs elsewhere. */
  readonly cpuMicros?: number;
  readonly checkpoints?: number;
  readonly rssBytes?: number;
}

/** A system that serves. */
export interface RunningSystem {
  /** All its servers and clients on this machine. */
  readonly processes: readonly ChildProcess[];
  /** The processes that can carry load; the first one has the leader in it, or nearest. Waits for a leader. */
  loaders(): Promise<readonly Worker[]>;
  /** The processes that make checkpoints, if they are not the loaders. */
  members?(): Promise<readonly Worker[]>;
  mark(): Promise<SystemMark>;
  close(): Promise<void>;
}
