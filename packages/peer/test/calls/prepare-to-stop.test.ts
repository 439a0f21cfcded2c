import { ProcessTime, VirtualTime } from '@coterie/raft/testing';
import { Deadlines } from '@coterie/session';
import { expect, it } from 'vitest';
import { prepareToStop } from '../../src/lifecycle/prepare-to-stop.js';

it('a stopping leader abandons a leadership transfer that hangs, even if a stall used up the timeout', async () => {
  const time = new VirtualTime();
  const { clock } = new ProcessTime(time, () => false);
  const node = { leader: 1, isLeader: true, transferLeadership: () => true, status: () => ({ transferee: 2 }) };
  const replica = { node, machine: { logTimeMs: () => 0 }, logTimeMs: () => 0, proposer: { session: 0, open: 0 } };
  const parts = { storage: { leaving: () => undefined }, ports: { clock }, options: { electionTimeoutMs: 1_000 } };
  let stopped = false;
  // The first step is checked only after 5 ms.
  void prepareToStop(
    { ...replica, queue: { size: 0, flush: () => undefined } } as never,
    parts,
    new Deadlines(clock),
    5,
  ).then(() => (stopped = true));
  do await new Promise((resolve) => setImmediate(resolve));
  while (time.step(100));
  expect(stopped).toBe(true);
});
