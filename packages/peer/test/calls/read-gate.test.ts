import { encodeWrite } from '@coterie/kv/commands';
import { VirtualTime } from '@coterie/raft/testing';
import { Deadlines } from '@coterie/session';
import { expect, it, vi } from 'vitest';
import { encodeEntryBatch } from '../../../raft/test/node/entry-data.js';
import { ReadGate } from '../../src/calls/read-gate.js';
import { LatestValue } from '../../src/lifecycle/latest-value.js';
import { RestartBarrier } from '../../src/replica/restart-barrier.js';
import type { Replica } from '../../src/replica/replica.js';

const empty = { hardState: { term: 0, vote: 0, commit: 0 }, start: { index: 0, term: 0 }, entries: [] };

it('after a rebuild from an older state, a serializable read waits for the highest revision served', async () => {
  const life = { shownRevision: 0, stage: { name: 'starting', replica: undefined, refusal: undefined } as const };
  const gate = new ReadGate(life as never, undefined as never, { now: () => 0 } as never, 1000);
  const asked: number[] = [];
  const replica = (revision: number): Replica =>
    ({
      identity: { incarnation: 'i', founders: [{ incarnation: 'i' }] },
      node: { cluster: { members: [] } },
      before: new RestartBarrier(empty, 0),
      machine: {
        revision,
        applied: () => ({ index: 1, term: 1 }),
        waitForRevision: (wanted: number) => Promise.resolve(void asked.push(wanted)),
      },
    }) as unknown as Replica;
  const local = { consistency: 'serializable' } as const;
  await gate.reach(replica(770), local, {});
  life.shownRevision = 771;
  await gate.reach(replica(770), local, {});
  await gate.reach(replica(770), { ...local, minRevision: 900 }, {});
  await gate.reach(replica(771), local, {});
  expect(asked).toEqual([771, 900]);
});

it('after a restart, reads wait until the last logged write, or an entry of a later term, is applied', () => {
  const write = encodeWrite(1, 1, 1, { kind: 'put', key: 'k', value: new Uint8Array(), prev: false });
  const data = encodeEntryBatch({ stampMs: 0, wallMs: 0, commands: [write] });
  const entries = [1, 2, 3].map((index) => ({ index, term: 2, kind: 'normal' as const, data }));
  const barrier = new RestartBarrier({ ...empty, hardState: { term: 2, vote: 0, commit: 1 }, entries }, 0);
  const passed = (index: number, term: number) => barrier.isPassedBy({ index, term });
  expect([passed(2, 2), passed(3, 2), passed(2, 3)]).toEqual([false, true, true]);
});

it('reads that wait for the peer to join share one polling loop, which stops when none waits', async () => {
  const time = new VirtualTime();
  const { clock } = time.process(() => false);
  const run = async (ms: number): Promise<void> => {
    const until = time.now + ms;
    while (time.step(until));
    await new Promise(setImmediate);
  };
  const status = new LatestValue(0);
  const streams = vi.spyOn(status, 'stream');
  const gate = new ReadGate({ shownRevision: 0, stage: {}, status } as never, new Deadlines(clock), clock, 0);
  const checks = vi.spyOn(gate, 'hasJoined');
  const founders: { incarnation: string }[] = [];
  const replica = {
    identity: { incarnation: 'i', founders },
    node: { cluster: { members: [] } },
    before: new RestartBarrier(empty, 0),
    machine: { revision: 0, applied: () => ({ index: 1, term: 1 }) },
  } as unknown as Replica;
  const read = (timeoutMs: number): Promise<void> =>
    gate.pass('watch', replica, { consistency: 'serializable' }, { timeoutMs })!;
  const checksWithin100Ms = async (): Promise<number> => {
    await run(0);
    checks.mockClear();
    await run(100);
    return checks.mock.calls.length;
  };

  const timedOut = expect(read(50)).rejects.toMatchObject({ code: 'ERR_TIMEOUT' });
  expect(await checksWithin100Ms()).toBeGreaterThan(0);
  await timedOut;
  expect(await checksWithin100Ms()).toBe(0);

  const reads = Array.from({ length: 1000 }, () => read(0));
  expect(await checksWithin100Ms()).toBeLessThanOrEqual(20);
  expect(streams).toHaveBeenCalledTimes(2);
  founders.push({ incarnation: 'i' });
  status.set(1);
  await Promise.all(reads);
  expect(await checksWithin100Ms()).toBe(0);
});
