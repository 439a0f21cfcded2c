import type { ConfigOrder } from '../config/config-work.js';
import type { FootprintOrder } from '../footprint/footprint-orders.js';
import type { TurnLimit } from '../method/turn-limit.js';
import type { RegistryOrder } from '../registry/registry-work.js';
import type { TurnOptions } from '../turns/turn.js';

/** What each client does in a loop. `workloads.ts` defines them. */
export type Workload =
  | 'put'
  | 'get'
  | 'get-lease'
  | 'get-serializable'
  | 'range'
  | 'range-random'
  | 'lock'
  | 'lock-hot'
  | 'mixed'
  | 'cas'
  | 'cas-hot'
  | 'keep-alive'
  | 'watch'
  | 'get-old'
  | 'get-old-hot'
  | 'range-old';

/** Operations on random keys. */
export interface LoadOptions {
  /** Default: `put`. */
  readonly workload?: Workload | undefined;
  /** For the workload `watch`. */
  readonly watchers?: number | undefined;
  /** For the old reads: the puts that follow the revision which is read, on the keys that are read and on others. */
  readonly later?: Readonly<{ overwrites: number; unrelated: number; unrelatedKeys?: number }> | undefined;
  /** Closed loops: each client waits for its answer before it asks again. In an open loop, how many may be open. */
  readonly clients: number;
  readonly keys: number;
  readonly valueBytes: number;
  /** An open loop: puts begin at this rate, whether others are answered or not. */
  readonly perSecond?: number;
  /** The clients call only during `run` requests. Default: from now until `unload`. */
  readonly inTurns?: boolean;
}

/** Keys to write before a row, so that each of the first `keys` exists. */
export interface FillOptions {
  readonly keys: number;
  readonly valueBytes: number;
}

export type WorkerRequest =
  | { readonly type: 'status' }
  | { readonly type: 'fill'; readonly fill: FillOptions }
  | { readonly type: 'load'; readonly load: LoadOptions }
  /** One turn of the load. With `stallsEveryMs`, the process samples its event loop meanwhile. */
  | { readonly type: 'run'; readonly limit: TurnLimit; readonly stallsEveryMs?: number | undefined }
  /** Samples the event loop from now on. */
  | { readonly type: 'stalls'; readonly everyMs: number }
  /** How far it is since the last mark. */
  | { readonly type: 'progress' }
  /** The figures since the last mark. */
  | { readonly type: 'mark' }
  /** Waits for the calls in flight. Returns the errors since the last mark, or null without a load. */
  | { readonly type: 'unload' }
  /** Occupies the shared pool of threads: so many derivations of about 100 ms at any time, until `relax`. */
  | { readonly type: 'burn'; readonly jobs: number }
  | { readonly type: 'relax' }
  /** Begins, and with `end` ends, to tell where processor time goes. */
  | { readonly type: 'budget'; readonly end: boolean }
  /** Takes turns at something, and tells of each. */
  | { readonly type: 'turns'; readonly turns: TurnOptions }
  | { readonly type: 'registry'; readonly registry: RegistryOrder }
  | { readonly type: 'config'; readonly config: ConfigOrder }
  | { readonly type: 'footprint'; readonly footprint: FootprintOrder }
  | { readonly type: 'close' };

/** Where a process stands. */
export interface WorkerStatus {
  readonly ready: boolean;
  readonly leader?: string;
  readonly term: number;
}

/** How far a process is since its last mark. */
export interface Progress {
  readonly puts: number;
  readonly checkpoints: number;
  readonly cpuMicros: number;
}

/** What happened in a process since its last mark. */
export interface Mark {
  readonly ms: number;
  /** Successful operations of any workload. */
  readonly puts: number;
  /** By error code. */
  readonly errors: Readonly<Record<string, number>>;
  readonly p50Us: number;
  readonly p99Us: number;
  readonly p999Us: number;
  readonly maxUs: number;
  readonly cpuMicros: number;
  readonly rssBytes: number;
  /** Only if the event loop was sampled. */
  readonly loopStallMs?: number | undefined;
  /** What the system in this process counts besides. */
  readonly counts: SystemCounts;
}

/** Running totals of a system; a mark has the differences, of the backlog what is there now. */
export interface SystemCounts {
  readonly walSyncs?: number;
  readonly checkpoints?: number;
  readonly levelOps?: number;
  readonly backlogBytes?: number;
}

export type WorkerReply =
  { readonly id: number; readonly result: unknown } | { readonly id: number; readonly error: string };
