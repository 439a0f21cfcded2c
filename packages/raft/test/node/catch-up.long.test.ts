import { describe, expect, it } from 'vitest';
import type { NodeOptions } from '../../src/index.js';
import { BusyCluster, commandBytes, fullBytesPerSecond, snapshotBytes } from './busy-cluster.js';

const heldLogBytes = 50_000;
/** The hold's limit in entries, plus the two checkpoints and one more that are always retained. */
const longestLogMax = (2 * heldLogBytes + snapshotBytes) / commandBytes + 60;

/** @param speed of the joiner, as a share of the rate of the writes */
function joining(speed: number, options: Partial<NodeOptions> = {}): BusyCluster {
  const cluster = new BusyCluster({ heldLogBytes, ...options });
  cluster.joinerBytesPerSecond = speed * fullBytesPerSecond;
  cluster.start(3);
  return cluster;
}

describe('a member that needs a snapshot while the cluster is under write load', () => {
  it.each([0.5, 1.5])('catches up after one snapshot if it receives at %f times the write rate', async (speed) => {
    const cluster = joining(speed);
    await cluster.settle(60_000, () => cluster.caughtUp);
    expect(cluster.actions('snapshot')).toEqual(['begun', 'received', 'installed', 'sent']);
    expect(cluster.caughtUp).toBe(true);
    expect(cluster.actions('catchUp')).toEqual(['throttled']);
    expect(cluster.longestLog).toBeLessThan(longestLogMax);
    await cluster.settle(1000);
    expect(await cluster.settle(1000)).toBeGreaterThan(0.95);
  });

  it('catches up through write throttling even if it receives less than one full entry per heartbeat', async () => {
    const cluster = joining(0.8, { heartbeatMs: 10, entryBytes: 2 * commandBytes });
    await cluster.settle(30_000, () => cluster.caughtUp);
    expect([cluster.caughtUp, cluster.actions('catchUp')]).toEqual([true, ['throttled']]);
  });

  it('makes the leader throttle writes, but delays a burst of 200 commands by only about a second', async () => {
    const cluster = joining(0.5, { entryCommands: 1 });
    await cluster.settle(4000);
    const { leader, time } = cluster;
    const [sinceMs, last] = [time.now, leader.status().lastIndex + 200];
    expect(leader.submit(Array.from({ length: 200 }, () => new Uint8Array(commandBytes))).ok).toBe(true);
    await cluster.settle(10_000, () => leader.appliedIndex >= last);
    expect(time.now - sinceMs).toBeGreaterThan(800);
    expect(time.now - sinceMs).toBeLessThan(1300);
    expect(await cluster.settle(2000)).toBeLessThan(0.6);
  });

  it('does not throttle writes if it is fast enough, even when the log exceeds heldLogBytes', async () => {
    const cluster = joining(4);
    expect(await cluster.settle(10_000, () => cluster.caughtUp)).toBeGreaterThan(0.95);
    expect([cluster.caughtUp, cluster.actions('catchUp')]).toEqual([true, []]);
    expect(cluster.longestLog).toBeGreaterThan(heldLogBytes / commandBytes);
  });

  it('does not keep writes throttled once it is only a round trip behind', async () => {
    const cluster = joining(4, { heartbeatMs: 10 });
    await cluster.settle(10_000, () => cluster.caughtUp);
    cluster.joinerBytesPerSecond = 1.2 * fullBytesPerSecond;
    expect(await cluster.settle(10_000)).toBeGreaterThan(0.95);
  });

  it.each([
    ['the snapshot transfer', 4000],
    ['replication after the snapshot', 18_000],
  ])('no longer makes the leader throttle writes or retain its log if it stalls during %s', async (_, afterMs) => {
    const cluster = joining(0.5);
    expect(await cluster.settle(afterMs)).toBeLessThan(0.6);
    cluster.joinerBytesPerSecond = 0;
    // One entry per heartbeat passes in any case.
    expect(await cluster.settle(2000)).toBeGreaterThan(0.09);
    await cluster.settle(1500);
    expect(await cluster.settle(12_000, () => cluster.actions('catchUp').length > 1)).toBeGreaterThan(0.95);
    expect(cluster.actions('catchUp')).toEqual(['throttled', 'logLimit']);
    expect(cluster.longestLog).toBeLessThan(longestLogMax);
  });

  it('throttles writes for at most snapshotTransferMs at a time if it is too slow ever to catch up', async () => {
    const cluster = joining(0.25, { snapshotTransferMs: 8000 });
    await cluster.settle(12_000);
    expect(cluster.actions('catchUp').slice(0, 2)).toEqual(['throttled', 'timeLimit']);
    expect(await cluster.settle(30_000)).toBeGreaterThan(0.95);
    // Six times that limit after the first throttling, the member gets another chance.
    expect(await cluster.settle(20_000)).toBeLessThan(0.8);
  });
});
