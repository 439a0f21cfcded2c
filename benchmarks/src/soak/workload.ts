import path from 'node:path';
import { openPeer, type Kv, type Peer } from 'coterie';

export const MiB = 2 ** 20;

/** The least `memoryBytes`. */
export const smallestBudget = 64 * MiB;

/** Checkpoints, compactions and log truncations then happen every few seconds instead of every few hours. */
export const smallLimits = {
  checkpointBytes: MiB,
  historyRevisions: 500,
  historyMs: 2_000,
  historyBytes: 8 * MiB,
  trailingEntries: 200,
  trailingBytes: MiB,
};

/** The workloads share the cores, so a process may get none for seconds. */
export const longSession = { ttlMs: 60_000 };

/** What a workload runs in. */
export interface Setting {
  /** All data directories are below it. */
  readonly folder: string;
  /** The live data of the workloads that fill a store. */
  readonly liveBytes: number;
}

/** A workload that has reached its constant live data. */
export interface Running {
  /** The store whose keys are counted. */
  readonly kv: Kv;
  /** Does some operations, and returns their number. `n` counts the rounds from 0. */
  round(n: number): Promise<number>;
  /** Set if each round closes `kv`, so that no lock can be held through it. */
  readonly reopens?: boolean;
  /** How long timers outlive the work of a round. A sample waits for them. Default 1,000. */
  readonly lingerMs?: number;
  /** Set by the workloads that fill a store. */
  readonly liveBytes?: number;
  /** The CPU time of a free lock, divided by that in a store that never had other keys. */
  readonly lockCost?: number;
}

export type Workload = (setting: Setting) => Promise<Running>;

export async function openSolo(folder: string, name = 'a', checkpointBytes = MiB): Promise<Peer> {
  const limits = { ...smallLimits, checkpointBytes };
  const cluster = { id: 'soak', solo: true } as const;
  const [dataDir, memoryBytes] = [path.join(folder, name), smallestBudget];
  const peer = await openPeer({ name, dataDir, cluster, limits, memoryBytes, requestTimeoutMs: 60_000 });
  await peer.ready();
  return peer;
}
