// The only module that reaches below the public API: for latency, snapshots, the virtual clock and counts of calls.
import assert from 'node:assert';
import { placeOf } from '@coterie/kv';
import { newestFeatureLevel } from '@coterie/kv/commands';
import { PeerEngine } from '@coterie/peer/parts';
import { defaultNodeOptions, MemoryNetwork } from '@coterie/raft';
import { Wal } from '@coterie/wal';
import { createTestCluster, type TestCluster } from 'coterie/testing';
import { epochMs, useClock } from './virtual-globals.js';

/** One way. A follower's read or write takes four times as long. */
const latencyMs = 2;
/** Too short for `advance` to skip heartbeats and renewals. */
const stepMs = 300;

function beforeEachCall<T extends object>(
  prototype: T,
  method: keyof T,
  listener: (self: T, first: unknown) => unknown,
): void {
  const original = prototype[method] as (...args: unknown[]) => unknown;
  Reflect.set(prototype, method, function (this: T, ...args: unknown[]) {
    listener(this, args[0]);
    return original.apply(this, args);
  });
}

let network: MemoryNetwork;
let engines: PeerEngine[] = [];
const calls = { reads: 0, writes: 0 };
beforeEachCall(MemoryNetwork.prototype, 'transport', (self) => (network = self));
beforeEachCall(PeerEngine.prototype, 'start', (self) => engines.push(self));
beforeEachCall(PeerEngine.prototype, 'write', () => calls.writes++);
for (const method of ['get', 'range', 'versions', 'iterate', 'watch', 'lease', 'leases'] as const)
  beforeEachCall(PeerEngine.prototype, method, () => calls.reads++);
// A member that catches up from the log misses no event. With this, two checkpoints force it to take a snapshot.
Object.assign(defaultNodeOptions, { trailingEntries: 0 });
// Heartbeats and empty log segments would take most of the CPU time.
Object.assign(defaultNodeOptions, { heartbeatMs: 200 });
beforeEachCall(Wal, 'open', (_, options) => Object.assign(options as object, { segmentBytes: 1 << 15 }));

/** Running totals. Concurrent writes can share a commit, so they are counted too. */
export const totals = () => ({ ...calls, commits: engines[2]!.replica!.node.commitIndex, ms: performance.now() });

export const snapshotsSent = (): number => network.counters.snapshots;

export const sleep = (ms: number) => new Promise<void>((resolve) => setTimeout(resolve, ms));

/** Keeps time moving while `use` runs on a new cluster, whose leader is `c`. */
export async function withCluster(use: (cluster: TestCluster<3>) => Promise<void>): Promise<void> {
  engines = [];
  useClock(undefined);
  const cluster = await createTestCluster({ now: epochMs - 200 });
  const [a, , c] = cluster.peers;
  if (c.status().role !== 'leader') await a.transferLeadership({ to: 'c' });
  for (const peer of cluster.peers) await peer.delete('opens the session');
  await cluster.advance(epochMs + 300 - cluster.now());
  assert(c.status().featureLevel === newestFeatureLevel && c.status().role === 'leader', 'the cluster has settled');
  // No cron run needs real time here.
  useClock(Object.assign(placeOf(c).clock!, { waitFor: undefined }));
  network.setFaults({ minLatencyMs: latencyMs, maxLatencyMs: latencyMs });
  let isOver = false;
  const keepMoving = async () => {
    while (!isOver) await cluster.advance(stepMs);
  };
  await Promise.all([keepMoving(), use(cluster).finally(() => (isOver = true))]);
  for (const { name } of cluster.peers) await cluster.crash(name);
  // Work under a lock must end, because its `AsyncLocalStorage` would slow all later cells.
  await cluster.advance(stepMs);
  await cluster.close();
}

/** Drops the history and the leader's log. */
export async function compact({ peers: [, , c] }: TestCluster<3>): Promise<void> {
  for (let checkpoints = 0; checkpoints < 2; checkpoints++) {
    await c.put('compacted', '');
    await c.compact((await c.delete('compacted')).revision);
    await engines[2]!.replica!.machine.checkpointNow();
  }
}
