import { describe, expect, test } from 'vitest';
import { pendingReadsMax, readRoundsMax } from '../../src/core/read-index.js';
import type { Message } from '../../src/core/messages.js';
import { bytes, confOf, initOf, ScriptedCluster } from './scripted-cluster.js';

describe('ReadIndex reads, which bypass the log (thesis §6.4)', () => {
  test('the leader of a single-member cluster answers a read at once', () => {
    const cluster = ScriptedCluster.of(1);
    cluster.elect(1);
    cluster.core(1).readIndex(7);
    expect(cluster.core(1).ready().reads).toEqual([{ token: 7, index: 1 }]);
  });

  test('reads requested together share a heartbeat round, and at most readRoundsMax rounds are in flight', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    const before = cluster.sent.length;
    for (let turn = 1; turn <= 20; turn++) {
      for (let i = 0; i < 10; i++) cluster.core(1).readIndex(10 * turn + i);
      cluster.drain();
      expect(cluster.sentOf('heartbeat', before).length).toBe(2 * Math.min(turn, readRoundsMax));
    }
    cluster.pump();
    expect(cluster.of(1).reads.length).toBe(200);
    expect(cluster.sentOf('heartbeat', before).length).toBe(2 * (readRoundsMax + 1));
  });

  test('a heartbeat response confirms the reads of its round and earlier ones; the rest are retried on a tick', () => {
    const cluster = ScriptedCluster.of(3);
    const core = cluster.elect(1);
    cluster.only((message) => message.type !== 'heartbeatResponse');
    const reads = [1, 2, 3, 4].map((token) => ({ token, index: token }));
    for (const { token } of reads) {
      core.readIndex(token);
      cluster.propose(1);
      cluster.pump();
    }
    core.step(cluster.sentOf('heartbeatResponse').filter(({ from }) => from === 2)[1]!);
    cluster.pump();
    expect(cluster.of(1).reads).toEqual(reads.slice(0, 2));
    cluster.heal();
    cluster.tickAll(1);
    expect(cluster.of(1).reads).toEqual(reads);
  });

  test('a leader answers no read until an entry of its own term is committed', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.only((message) => message.type !== 'append');
    cluster.elect(1);
    cluster.core(1).readIndex(7);
    cluster.pump();
    expect(cluster.of(1).reads).toEqual([]);
    cluster.heal();
    cluster.tickAll(2);
    expect(cluster.of(1).reads).toEqual([{ token: 7, index: 1 }]);
    // This also holds for a single-member cluster, whose commit index may be behind what was committed.
    const alone = ScriptedCluster.of(1);
    alone.core(1).campaign();
    alone.core(1).appendDurable(alone.core(1).ready().append?.seq ?? 0);
    expect(alone.core(1).isLeader).toBe(true);
    alone.core(1).readIndex(7);
    expect(alone.core(1).ready().reads).toEqual([]);
  });

  test('late responses to an earlier heartbeat round do not confirm a newer read', () => {
    const cluster = ScriptedCluster.of(3);
    const core = cluster.elect(1);
    cluster.isolate(1);
    core.readIndex(1);
    cluster.drain();
    const heartbeats = cluster.sentOf('heartbeat');
    const first = heartbeats.at(-1)?.context ?? 0;
    expect(first).toBeGreaterThan(0);
    const answer = (from: number, context: number): Message => ({
      type: 'heartbeatResponse',
      group: 0,
      from,
      to: 1,
      term: 1,
      context,
    });
    core.step(answer(2, first));
    expect(core.ready().reads).toEqual([{ token: 1, index: 1 }]);
    core.readIndex(2);
    cluster.drain();
    core.step(answer(2, first));
    core.step(answer(3, first));
    core.step(answer(3, 0));
    // A response for a round that was never started confirms nothing either.
    core.step(answer(3, first + 99));
    cluster.drain();
    expect(cluster.of(1).reads).toEqual([]);
    core.step(answer(3, first + 1));
    cluster.drain();
    expect(cluster.of(1).reads).toEqual([{ token: 2, index: 1 }]);
  });

  test('among five voters, a read on the leader or on a follower waits for a quorum of heartbeat responses', () => {
    for (const reader of [1, 2]) {
      const cluster = ScriptedCluster.of(5);
      cluster.elect(1);
      const index = cluster.propose(1);
      cluster.pump();
      cluster.only((message) => message.type !== 'heartbeatResponse');
      cluster.core(reader).readIndex(7);
      cluster.pump();
      expect(cluster.of(reader).reads).toEqual([]);
      cluster.heal();
      cluster.tick(1);
      cluster.pump();
      expect(cluster.of(reader).reads).toEqual([{ token: 7, index }]);
    }
  });

  test('a learner can read, but does not count toward the confirming quorum', () => {
    const conf = confOf([1, 2], { learners: [3] });
    const cluster = new ScriptedCluster(...[1, 2, 3].map((id) => initOf(id, conf)));
    cluster.elect(1);
    cluster.isolate(2);
    cluster.core(3).readIndex(7);
    cluster.core(1).readIndex(8);
    cluster.pump();
    cluster.tick(1, 2);
    cluster.pump();
    expect([cluster.of(1).reads, cluster.of(3).reads]).toEqual([[], []]);
    cluster.heal();
    cluster.tick(1);
    cluster.pump();
    expect([cluster.of(1).reads, cluster.of(3).reads]).toEqual([[{ token: 8, index: 1 }], [{ token: 7, index: 1 }]]);
  });

  test('a read that reuses a token is not confirmed by late responses for the earlier read', () => {
    const cluster = ScriptedCluster.of(3);
    const core = cluster.elect(1);
    core.readIndex(7);
    cluster.drain();
    // Both answers to the first round are on their way, and only one of them arrives in time.
    const late: Message[] = [];
    cluster.only((message) => {
      if (message.type === 'heartbeatResponse') late.push(message);
      return message.type !== 'heartbeatResponse';
    });
    cluster.pump();
    expect(late.length).toBe(2);
    core.step(late[0] as Message);
    cluster.pump();
    expect(cluster.of(1).reads).toEqual([{ token: 7, index: 1 }]);
    // The others elect a leader and commit, so a read on the old leader would be stale.
    cluster.heal();
    cluster.isolate(1);
    for (const id of [2, 3]) cluster.core(id).forgetLeader();
    cluster.elect(2);
    cluster.propose(2);
    cluster.pump();
    core.readIndex(7);
    cluster.pump();
    for (const answer of late) core.step(answer);
    cluster.pump();
    expect([core.isLeader, cluster.of(1).reads.length]).toEqual([true, 1]);
  });

  test('answered reads do not count toward the limit of pending reads', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    const batch = 4096;
    const batches = pendingReadsMax / batch + 2;
    for (const reader of [1, 2]) {
      for (let i = 0; i < batches; i++) {
        for (let token = 0; token < batch; token++) cluster.core(reader).readIndex(token);
        cluster.pump();
      }
      const { reads } = cluster.of(reader);
      expect([reads.length, reads.filter((read) => read.index === undefined).length]).toEqual([batches * batch, 0]);
    }
  });

  test('a read whose heartbeats were lost is confirmed by the next heartbeats', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    cluster.isolate(1);
    cluster.core(1).readIndex(7);
    cluster.pump();
    cluster.heal();
    cluster.tick(1);
    cluster.pump();
    expect(cluster.of(1).reads).toEqual([{ token: 7, index: 1 }]);
  });

  test('a partitioned former leader leaves a read unanswered, and refuses it once it learns of the new term', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    cluster.isolate(1);
    cluster.tick(2, 10);
    cluster.tick(3, 10);
    cluster.elect(2);
    cluster.core(1).readIndex(7);
    cluster.pump();
    expect(cluster.of(1).reads).toEqual([]);
    cluster.heal();
    cluster.tickAll(3);
    expect(cluster.of(1).reads).toEqual([{ token: 7 }]);
  });

  test.each(['stepDown', 'a higher term', 'a failed quorum check'] as const)(
    'a leader refuses its pending reads when it loses leadership through %s',
    (event) => {
      const cluster = ScriptedCluster.of(3);
      const core = cluster.elect(1);
      cluster.isolate(1);
      core.readIndex(7);
      cluster.drain();
      core.readIndex(8);
      if (event === 'stepDown') core.stepDown();
      else if (event === 'a higher term') {
        core.step({ type: 'heartbeat', group: 0, from: 2, to: 1, term: 5, commit: 0, context: 0 });
      } else {
        for (let i = 0; i < 25; i++) core.tick();
      }
      cluster.drain();
      expect(cluster.of(1).reads).toEqual([{ token: 7 }, { token: 8 }]);
    },
  );
});

describe('reads of a follower', () => {
  test('are refused without a leader', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.core(2).readIndex(7);
    cluster.pump();
    expect(cluster.of(2).reads).toEqual([{ token: 7 }]);
  });

  test('are refused if forgetLeader is called or a new term begins while they are pending', () => {
    for (const end of ['forget', 'term'] as const) {
      const cluster = ScriptedCluster.of(3);
      cluster.elect(1);
      cluster.isolate(1);
      cluster.core(2).readIndex(7);
      cluster.pump();
      if (end === 'forget') cluster.core(2).forgetLeader();
      else cluster.core(2).step({ type: 'heartbeat', group: 0, from: 3, to: 2, term: 9, commit: 0, context: 0 });
      cluster.pump();
      expect(cluster.of(2).reads).toEqual([{ token: 7 }]);
    }
  });

  test('are refused if the leader steps down before the request arrives', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    cluster.core(2).readIndex(7);
    cluster.drain();
    cluster.core(1).stepDown();
    cluster.pump();
    expect(cluster.of(2).reads).toEqual([{ token: 7 }]);
  });

  test('are refused after a timeout if the request never reaches the leader', () => {
    const cluster = ScriptedCluster.of(3);
    cluster.elect(1);
    cluster.only((message) => message.type !== 'readIndex');
    cluster.core(2).readIndex(7);
    cluster.pump();
    cluster.tickAll(9);
    expect(cluster.of(2).reads).toEqual([]);
    cluster.tickAll(20);
    expect(cluster.of(2).reads).toEqual([{ token: 7 }]);
  });

  test('accept one response, only from the current leader, and use new request contexts after a restart', () => {
    const conf = confOf([1, 2, 3]);
    const cluster = new ScriptedCluster(...[1, 2, 3].map((id) => initOf(id, conf)));
    cluster.elect(1);
    cluster.core(2).readIndex(7);
    cluster.drain();
    const asked = cluster.sentOf('readIndex')[0]?.context ?? 0;
    const answer = { type: 'readIndexResponse', group: 0, from: 1, to: 2, term: 1, context: asked } as const;
    cluster.core(2).step({ ...answer, from: 3, index: 9 });
    cluster.core(2).step({ ...answer, term: 0, index: 9 });
    expect(cluster.core(2).ready().reads).toEqual([]);
    cluster.core(2).step({ ...answer, index: 1 });
    cluster.core(2).step({ ...answer, index: 1 });
    expect(cluster.core(2).ready().reads).toEqual([{ token: 7, index: 1 }]);
    // A restart in the same term, with another draw, asks with other contexts.
    const again = new ScriptedCluster(initOf(2, conf, { random: { nextInt: (n) => Math.min(5, n - 1) } }));
    again.core(2).step({ type: 'heartbeat', group: 0, from: 1, to: 2, term: 1, commit: 0, context: 0 });
    again.core(2).readIndex(7);
    again.drain();
    expect(again.sentOf('readIndex')[0]?.context).not.toBe(asked);
  });
});

test('a leader at its limit of pending reads refuses a follower’s read, and the follower reports that', () => {
  const cluster = ScriptedCluster.of(5);
  const core = cluster.elect(1);
  for (let token = 0; token < pendingReadsMax; token++) core.readIndex(token);
  cluster.core(2).readIndex(7);
  cluster.pump();
  expect(cluster.of(2).reads).toEqual([{ token: 7 }]);
  cluster.core(2).readIndex(8);
  cluster.pump();
  expect(cluster.of(2).reads.at(-1)).toEqual({ token: 8, index: 1 });
});

test('a leader refuses the reads beyond pendingReadsMax, and answers the others', () => {
  const cluster = ScriptedCluster.of(3);
  const core = cluster.elect(1);
  for (let token = 0; token < pendingReadsMax + 5; token++) core.readIndex(token);
  cluster.pump();
  const { reads } = cluster.of(1);
  expect(reads.filter((read) => read.index === undefined).length).toBe(5);
  expect(reads.length).toBe(pendingReadsMax + 5);
  core.propose([bytes('x')]);
});
