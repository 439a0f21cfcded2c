import { describe, expect, test } from 'vitest';
import type { CoreConfig } from '../../src/core/ready.js';
import { ScriptedCluster } from './scripted-cluster.js';

const maxAppendBytes = 100;
const config: Partial<CoreConfig> = { memoryBytes: 0, maxAppendBytes };

/** A leader of three whose third member lacks everything behind entry 1, and which holds only the last in memory. */
function lagging(count: number): { cluster: ScriptedCluster; before: number } {
  const cluster = ScriptedCluster.of(3, config);
  cluster.elect(1);
  cluster.isolate(3);
  for (let i = 0; i < count; i++) {
    cluster.propose(1, 'x'.repeat(30));
    cluster.pump();
  }
  cluster.heal();
  return { cluster, before: cluster.sent.length };
}

/** Lets the third member respond, and returns the indexes from which the leader requests disk reads. */
function wanted(cluster: ScriptedCluster): number[] {
  cluster.tickAll(1);
  return cluster
    .of(1)
    .fetches.splice(0)
    .map(({ index }) => index);
}

const logOfMember = (cluster: ScriptedCluster, id: number): readonly number[] =>
  cluster.of(id).applied.map(({ index }) => index);

describe('a follower that needs entries which the leader has only on disk', () => {
  test('receives them in pages, and the leader reads the next page while it sends one', () => {
    const { cluster } = lagging(12);
    const leader = cluster.core(1);
    const log = cluster.of(1).applied;
    expect(leader.entryAt(5)).toBeUndefined();
    expect(leader.termAt(5)).toBe(1);
    let asked = wanted(cluster);
    expect(asked).toEqual([2]);
    // Nobody answers yet, so nothing more is asked.
    expect(wanted(cluster)).toEqual([]);
    for (let pages = 0; asked.length > 0; pages++) {
      expect(pages).toBeLessThan(10);
      leader.fetched(asked[0]!, log.slice(asked[0]! - 1, asked[0]! + 2));
      const next = leader.ready();
      // The page leaves and the next one is wanted in the same turn.
      expect(next.send.map((message) => message.type)).toContain('append');
      asked = (next.fetches ?? []).map(({ index }) => index);
      cluster.handle(1, next);
      cluster.pump();
    }
    cluster.tickAll(2);
    expect(logOfMember(cluster, 3)).toEqual(logOfMember(cluster, 1));
    expect(cluster.of(1).snapshotsTo).toEqual([]);
  });

  test('gets a snapshot if the disk read fails', () => {
    const { cluster } = lagging(5);
    const [index] = wanted(cluster) as [number];
    cluster.core(1).fetched(index, []);
    cluster.pump();
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
  });

  test('causes no retry of a failed disk read while it is unreachable, and one when it responds again', () => {
    const { cluster } = lagging(5);
    const [index] = wanted(cluster) as [number];
    cluster.isolate(3);
    cluster.tickAll(25);
    cluster.core(1).fetched(index, []);
    cluster.propose(1, 'more');
    cluster.pump();
    expect([wanted(cluster), cluster.of(1).snapshotsTo]).toEqual([[], []]);
    cluster.heal();
    expect(wanted(cluster)).toEqual([index]);
  });

  test('gets a snapshot if the entries were compacted during the disk read', () => {
    const { cluster } = lagging(5);
    const [index] = wanted(cluster) as [number];
    cluster.core(1).compact(4);
    cluster.core(1).fetched(index, cluster.of(1).applied.slice(1, 3));
    cluster.pump();
    expect(cluster.of(1).snapshotsTo).toEqual([3]);
  });

  test('is not sent a fetched entry whose term differs from the leader’s log', () => {
    const { cluster, before } = lagging(5);
    const [index] = wanted(cluster) as [number];
    const [first, second] = cluster.of(1).applied.slice(1, 3);
    cluster.core(1).fetched(index, [first!, { ...second!, term: 9 }]);
    cluster.pump();
    const sent = cluster.sentOf('append', before).flatMap(({ to, entries }) => (to === 3 ? entries : []));
    expect(sent.map((entry) => [entry.index, entry.term])).toEqual([[2, 1]]);
    expect(cluster.of(1).fetches).toEqual([{ index: 3, term: 1 }]);
  });

  test('is sent no append if the leader steps down during the disk read', () => {
    const { cluster } = lagging(5);
    const [index] = wanted(cluster) as [number];
    cluster.core(1).stepDown();
    const before = cluster.sent.length;
    cluster.core(1).fetched(index, cluster.of(1).applied.slice(1, 3));
    cluster.pump();
    expect(cluster.sentOf('append', before)).toEqual([]);
  });
});

describe('applied entries in memory', () => {
  /** @returns how many of 100 entries of 10 KB each of the first two members holds */
  function held(cluster: ScriptedCluster): number[] {
    for (let i = 0; i < 100; i++) {
      cluster.propose(1, 'x'.repeat(10_000));
      cluster.pump();
    }
    return [1, 2].map((id) => logOfMember(cluster, id).filter((at) => cluster.core(id).entryAt(at)).length);
  }

  test('are mostly evicted, but a leader keeps up to memoryBytes of them for a slow follower', () => {
    const cluster = ScriptedCluster.of(3, { memoryBytes: 50 * 10_256 });
    cluster.elect(1);
    expect(held(cluster)).toEqual([6, 6]);
    cluster.isolate(3);
    expect(held(cluster)).toEqual([50, 6]);
    cluster.core(1).reportUnreachable(3);
    expect(held(cluster)).toEqual([6, 6]);
  });
});
