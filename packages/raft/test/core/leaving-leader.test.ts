import { expect, test } from 'vitest';
import { encodeConfChange } from '../../src/core/conf-change.js';
import { confOf, initOf, ScriptedCluster } from './scripted-cluster.js';

/** A joint configuration that changes the voters from 1 and 2 to only 2. */
function joint(autoLeave: boolean): ScriptedCluster {
  const conf = confOf([2], { votersOutgoing: [1, 2], autoLeave });
  return new ScriptedCluster(initOf(1, conf), initOf(2, conf));
}

test('a leader being removed transfers leadership before the joint configuration ends, so its successor leads', () => {
  const cluster = joint(true);
  cluster.core(1).campaign();
  // Member 2 never learns that leaving the joint configuration is committed, and then member 1 is partitioned.
  cluster.only((message) => !(message.from === 1 && message.type === 'append' && message.commit >= 2));
  cluster.pump();
  cluster.tickAll(2);
  cluster.pump();
  if (cluster.core(1).conf.votersOutgoing.length === 0) cluster.isolate(1);
  for (let i = 0; i < 100; i++) cluster.tickAll(1);
  expect(cluster.core(2).isLeader).toBe(true);
  expect(cluster.core(2).conf).toMatchObject({ voters: [2], votersOutgoing: [] });
});

test('a leader being removed still ends the joint configuration and steps down if its transfer fails', () => {
  const cluster = joint(true);
  cluster.only((message) => message.type !== 'timeoutNow');
  cluster.core(1).campaign();
  cluster.pump();
  expect(cluster.core(1).transferee).toBe(2);
  for (let i = 0; i < 30; i++) cluster.tickAll(1);
  expect(cluster.core(2).conf).toMatchObject({ voters: [2], votersOutgoing: [] });
  expect(cluster.core(1).isLeader).toBe(false);
});

test('a leader that remains a voter leaves the joint configuration without a transfer', () => {
  const cluster = joint(true);
  cluster.core(2).campaign();
  cluster.pump();
  expect(cluster.sentOf('timeoutNow')).toEqual([]);
  expect(cluster.core(2).conf).toMatchObject({ voters: [2], votersOutgoing: [] });
});

test('a leader refuses proposals after the entry that removes it, so the remaining voter can still be elected', () => {
  const cluster = joint(false);
  const leader = cluster.core(1);
  leader.campaign();
  cluster.pump();
  const leave = leader.lastIndex + 1;
  leader.proposeConfChange(encodeConfChange({ transition: 'auto', steps: [] }, new Uint8Array(0)));
  const result = leader.propose([Uint8Array.of(1)]);
  // Member 2 receives the change, but neither a later entry nor the commit index.
  cluster.only(
    (message) =>
      message.from !== 1 ||
      (message.type === 'append'
        ? message.commit < leave && message.entries.every(({ index }) => index <= leave)
        : message.type !== 'heartbeat'),
  );
  cluster.pump();
  expect([leader.isLeader, leader.conf.votersOutgoing, cluster.core(2).conf.votersOutgoing]).toEqual([
    false,
    [],
    [1, 2],
  ]);
  for (let i = 0; i < 100; i++) cluster.tickAll(1);
  expect(cluster.core(2).isLeader).toBe(true);
  expect(result).toMatchObject({ ok: false, reason: 'transferring' });
});
