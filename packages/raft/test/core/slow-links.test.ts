import { describe, expect, test } from 'vitest';
import { ScriptedCluster, testConfig } from './scripted-cluster.js';

const { electionTicks } = testConfig;

function elected(): ScriptedCluster {
  const cluster = ScriptedCluster.of(3, { slowLinks: true, checkQuorum: true });
  cluster.elect(1);
  return cluster;
}

test('an unanswered probe is repeated without its entries, which follow once it is answered', () => {
  const cluster = elected();
  cluster.core(1).reportUnreachable(3);
  cluster.only(({ type, to }) => type !== 'append' || to !== 3);
  const before = cluster.sent.length;
  const index = cluster.propose(1);
  cluster.pump();
  cluster.tickAll(3);
  const probes = cluster.sentOf('append', before).filter(({ to }) => to === 3);
  expect(probes.map(({ entries }) => entries.length)).toEqual([1, 0, 0, 0]);
  cluster.heal();
  cluster.tickAll(2);
  expect(cluster.core(3).commit).toBe(index);
});

describe('while a slow link delivers bytes but no complete message', () => {
  function arrive(cluster: ScriptedCluster, from: number, to: number): void {
    for (let tick = 0; tick < 3 * electionTicks; tick++) {
      cluster.core(to).reportArriving(from);
      cluster.tickAll(1);
    }
  }

  test('bytes from a follower satisfy the leader’s quorum check until they stop', () => {
    const cluster = elected();
    cluster.only(({ from }) => from === 1);
    arrive(cluster, 2, 1);
    expect(cluster.core(1).isLeader).toBe(true);
    cluster.tickAll(2 * electionTicks);
    expect(cluster.core(1).isLeader).toBe(false);
  });

  test.each([
    ['with bytes from the leader, it keeps following', 1, 1],
    ['with bytes from another follower, it times out', 3, 0],
  ])('only bytes from the leader count as a heartbeat for a follower: %s', (_, from, leader) => {
    const cluster = elected();
    cluster.only(({ to }) => to === 1);
    arrive(cluster, from, 2);
    expect([cluster.core(1).leader, cluster.core(2).leader]).toEqual([leader, leader]);
  });
});
