import type { CallControl, Logger, PortLimits, Surface } from '@coterie/kv';
import type { Engine, PeerStatus } from '../api/engine.js';
import type { PeerMetrics } from '../api/metrics.js';
import type { DiscoverySource, Listing } from '../discovery/source.js';
import type { AutopilotSettings } from '../options/autopilot-options.js';
import type { PeerLimits } from '../options/peer-limits.js';
import type { PeerOptions } from '../options/peer-options.js';
import type { StandIn } from '../options/stand-in.js';

/** The ports between the application's thread and the engine's. */
export const channels = {
  /** {@link WorkerControl}. */
  control: 0,
  /** {@link WorkerHost}, the only one that the worker calls. */
  host: 1,
  /** Lease renewals. They overtake other calls, so that a burst of writes cannot cost a lock. */
  renewals: 2,
  /** All other writes. A channel of their own lets the application's side bound them. */
  writes: 3,
  /** The rest of `Engine`. */
  engine: 4,
  gateway: 5,
  /** {@link WorkerLog}. */
  log: 6,
  /** {@link WorkerProbe}. */
  probe: 7,
  /** A gateway's lease operations, and the reads that they need. They overtake other calls too. */
  gatewayLeases: 8,
} as const;

/** Far above the engine's own limits, which therefore refuse first, with the same errors as without a thread. */
export const threadPortLimits: PortLimits = { portCalls: 4_000_000, portStreams: 4_000_000 };

/** What the worker needs to start an engine. */
export interface EngineSetup {
  /** Validated and complete, without the logger and `cluster.discovery`. `dataDir` is absolute. */
  readonly options: PeerOptions;
  readonly limits: PeerLimits;
  readonly autopilot: AutopilotSettings | undefined;
  readonly standIn?: StandIn | undefined;
  /** Whether the application has a logger. */
  readonly logs: boolean;
  /** Whether it has the default logger instead, which needs only warnings and errors. */
  readonly warns: boolean;
  /** Whether the engine serves the local socket of a shared peer. */
  readonly shared: boolean;
  /** Describes the source behind `cluster.discovery`, which stays in the application's thread. */
  readonly source: Pick<DiscoverySource, 'option' | 'name' | 'adviceIfUnlisted'> | undefined;
}

/** Starts and stops the engine in a worker. */
export interface WorkerControl {
  open(request: EngineSetup, control: CallControl): Promise<PeerStatus>;
  /** Resolves when the engine, if it were unreferenced in the application's thread, would let the process exit. */
  idle(request: null, control: CallControl): Promise<null>;
  /** Resolves with the final metrics, after the engine's last answers. */
  close(request: null, control: CallControl): Promise<PeerMetrics>;
}

export const controlSurface: Surface<WorkerControl> = { open: 'read', idle: 'read', close: 'read' };

/** What the application's thread does for the worker. */
export interface WorkerHost {
  /** Locks the data directory until the worker has exited. Resolves with whether the last holder crashed. */
  lock(request: null, control: CallControl): Promise<boolean>;
  /** See `DataDirLock.keepCrashMark`. */
  keepCrashMark(on: boolean, control: CallControl): Promise<null>;
  list(request: Parameters<DiscoverySource['list']>[0], control: CallControl): Promise<Listing>;
  record(request: number, control: CallControl): Promise<number>;
  unregister(request: null, control: CallControl): Promise<null>;
}

export const hostSurface: Surface<WorkerHost> = {
  lock: 'read',
  keepCrashMark: 'read',
  list: 'read',
  record: 'read',
  unregister: 'read',
};

/** The application's logger. */
export interface WorkerLog {
  log(request: { readonly level: keyof Logger; readonly fields: object; readonly message: string | undefined }): void;
}

export const logSurface: Surface<WorkerLog> = { log: 'notice' };

/** Shows that the worker's event loop runs. */
export interface WorkerProbe {
  ping(request: null, control: CallControl): Promise<null>;
}

export const probeSurface: Surface<WorkerProbe> = { ping: 'read' };

export type Writer = Pick<Engine, 'write'>;

export const writerSurface: Surface<Writer> = { write: 'write' };
