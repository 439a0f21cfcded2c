import { onTestFinished } from 'vitest';
import { createTestCluster, type TestCluster } from '../../src/testing/index.js';

export const [minuteMs, hourMs, dayMs] = [60_000, 3_600_000, 86_400_000];
export const midnight = Date.parse('2030-01-01T00:00:00Z');

/** Three peers that close with the test. */
export async function started(): Promise<TestCluster<3>> {
  const cluster = await createTestCluster({ now: midnight });
  onTestFinished(cluster.close);
  return cluster;
}

/** The leader first. */
export function byRole({ peers }: TestCluster<3>): TestCluster<3>['peers'] {
  const leader = peers.find((peer) => peer.status().role === 'leader')!;
  const [second, third] = peers.filter((peer) => peer !== leader);
  return [leader, second!, third!];
}
