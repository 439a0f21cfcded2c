import { describe, expect, test } from 'vitest';
import type { ConfState, Message } from '../../src/core/messages.js';
import { memberIds } from '../../src/core/membership.js';
import { confOf, initOf, ScriptedCluster } from './scripted-cluster.js';

const request = (from: number, term = 1): Message => ({ type: 'readIndex', group: 0, from, to: 1, term, context: 7 });

function ledByOne(conf: ConfState): ScriptedCluster {
  const cluster = new ScriptedCluster(...memberIds(conf).map((id) => initOf(id, conf)));
  cluster.elect(1);
  return cluster;
}

/** The indexes that member 1 answers with before any other message reaches it. */
function immediateAnswers(cluster: ScriptedCluster, message: Message): (number | undefined)[] {
  const before = cluster.sent.length;
  cluster.core(1).step(message);
  cluster.drain();
  return cluster.sentOf('readIndexResponse', before).map(({ index }) => index);
}

describe('a read that a follower forwards to the leader', () => {
  test('skips the heartbeat round if and only if sender and leader are a quorum, for any four members', () => {
    const ids = [1, 2, 3, 4];
    const subsets = Array.from({ length: 16 }, (_, bits) => ids.filter((id) => (bits >> (id - 1)) & 1));
    const isMajority = (half: number[]): boolean =>
      half.length === 0 || 2 * half.filter((id) => id <= 2).length > half.length;
    for (const voters of subsets.slice(1)) {
      for (const votersOutgoing of subsets) {
        const learners = ids.filter((id) => !voters.includes(id) && !votersOutgoing.includes(id));
        if (learners.includes(1)) continue;
        const conf = confOf(voters, { votersOutgoing, learners });
        const expected = isMajority(voters) && isMajority(votersOutgoing) ? [1] : [];
        expect(immediateAnswers(ledByOne(conf), request(2)), JSON.stringify(conf)).toEqual(expected);
      }
    }
  });

  test('needs only a request and a response in a cluster of three voters', () => {
    const cluster = ledByOne(confOf([1, 2, 3]));
    const index = cluster.propose(1);
    cluster.pump();
    const before = cluster.sent.length;
    cluster.core(2).readIndex(7);
    cluster.pump();
    expect(cluster.of(2).reads).toEqual([{ token: 7, index }]);
    expect(cluster.sent.slice(before).map(({ type }) => type)).toEqual(['readIndex', 'readIndexResponse']);
  });

  test.each([
    ['an earlier term', request(2, 0)],
    ['a later term', request(2, 2)],
    ['a sender that is not a member', request(9)],
  ])('needs a round of heartbeats if it has %s', (_, message) => {
    const cluster = ledByOne(confOf([1, 2, 3]));
    expect(immediateAnswers(cluster, message)).toEqual([]);
    cluster.pump();
    expect(cluster.sentOf('readIndexResponse')).toMatchObject([{ index: 1 }]);
  });

  test('waits for a commit in the leader’s term', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.only(({ type }) => type !== 'appendResponse');
    cluster.elect(1);
    expect(immediateAnswers(cluster, request(2))).toEqual([]);
    cluster.heal();
    cluster.tickAll(2);
    expect(cluster.sentOf('readIndexResponse')).toMatchObject([{ index: 1 }]);
  });

  test('skips the heartbeat round according to the applied configuration, not the committed one', () => {
    const cluster = ledByOne(confOf([1, 2, 3, 4]));
    cluster.holdApply(1);
    cluster.change(1, [{ op: 'remove', id: 4 }]);
    cluster.pump();
    expect(immediateAnswers(cluster, request(2))).toEqual([]);
    cluster.resumeApply(1);
    expect(immediateAnswers(cluster, request(2))).toEqual([2]);
    expect(immediateAnswers(cluster, request(4))).toEqual([]);
  });

  test('confirms no other read, lease or quorum check when it is replayed', () => {
    const cluster = ScriptedCluster.of(3, { leasePromiseMs: 800 });
    cluster.tickAll(15);
    const core = cluster.core(1);
    expect(core.isLeader).toBe(true);
    cluster.isolate(1);
    const { leasePosition } = core;
    core.readIndex(8);
    for (let tick = 0; tick < 20; tick++) {
      for (const from of [2, 3]) immediateAnswers(cluster, request(from));
      expect(core.leasePosition).toBeLessThanOrEqual(leasePosition);
      core.tick();
    }
    cluster.drain();
    expect([core.isLeader, cluster.of(1).reads]).toEqual([false, [{ token: 8 }]]);
  });
});
