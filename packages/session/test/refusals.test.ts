import { setImmediate } from 'node:timers/promises';
import { CoterieError } from '@coterie/errors';
import { firstFeatureLevel, type WriteRequest } from '@coterie/kv/commands';
import { ProcessTime, SeededRandom, VirtualTime } from '@coterie/raft/testing';
import { expect, it, vi } from 'vitest';
import { Deadlines, memberCalls, Proposer, WriteQueue, type WriteQueueOptions } from '../src/index.js';

const removal: WriteRequest = { kind: 'delete', range: { start: 'k' }, prev: false };
const notApplied = (code: string) => ({ code, outcome: 'not-applied' });

/** A queue without capacity. Each read of its clock takes 5 ms. */
function fullQueue(options: Partial<WriteQueueOptions> = {}) {
  let [nowMs, tick] = [0, (): void => undefined];
  const queue = new WriteQueue({
    clock: { now: () => (nowMs += 5), setInterval: (fn) => (tick = fn), clearInterval: vi.fn() },
    turns: { defer: (fn) => void setImmediate().then(fn) },
    whyRefuse: () => new CoterieError('ERR_OVERLOADED', { message: 'full' }),
    take: () => expect.unreachable(),
    ...options,
  });
  return { queue, tick: () => tick() };
}

it.each([
  ['changes', 'ws://b'],
  ['changes.name', { name: 'c' }],
])('members.update refuses an invalid value for %s', async (argument, changes) => {
  const members = memberCalls({ members: vi.fn(), changeMembers: () => expect.unreachable() });
  await expect(members.update('b', changes as never)).rejects.toMatchObject({ argument, outcome: 'not-applied' });
});

it('a wait ends without an error when its work fails or takes too long', async () => {
  const deadlines = new Deadlines({ now: () => performance.now(), setInterval, clearInterval });
  await expect(deadlines.within(Promise.reject(new Error('bug')), 60_000)).resolves.toBeInstanceOf(Error);
  await expect(deadlines.within(new Promise(() => undefined), 1)).resolves.toBeUndefined();
});

it('a write that is already aborted is not queued', async () => {
  const { queue } = fullQueue();
  await expect(queue.write(removal, { signal: AbortSignal.abort() })).rejects.toMatchObject(notApplied('ERR_ABORTED'));
  expect(queue.size).toBe(0);
});

it.each(['ERR_CLOSED', 'ERR_OVERLOADED'])('a long queue is rejected with %s in several steps', async (code) => {
  const { queue, tick } = fullQueue({ requestTimeoutMs: 1 });
  const writes = Array.from({ length: 40 }, () => queue.write(removal).catch((error: unknown) => error));
  if (code === 'ERR_CLOSED') queue.close();
  tick();
  expect(queue.size).toBeGreaterThan(0);
  tick();
  await queue.drain();
  expect(await Promise.all(writes)).toMatchObject(writes.map(() => notApplied(code)));
});

it('a write that waits for a feature level repeats a failed catch-up', async () => {
  const catchUp = vi.fn().mockRejectedValueOnce(new Error('no leader'));
  const { queue, tick } = fullQueue({ catchUp, featureLevel: () => firstFeatureLevel });
  const write = queue
    .write({ kind: 'add', key: 'k', delta: 1, ttlMs: 1_000 }, { timeoutMs: 0 })
    .catch((error: unknown) => error);
  for (let step = 0; step < 1_000 && queue.size > 0; step++) await setImmediate().then(tick);
  expect(catchUp).toHaveBeenCalledTimes(2);
  expect(await write).toMatchObject(notApplied('ERR_FEATURE_LEVEL'));
});

it('a write that cannot be encoded is rejected, and uses no sequence', async () => {
  const { clock } = new ProcessTime(new VirtualTime(), () => false);
  const proposer = new Proposer({
    replica: { listen: vi.fn() } as never,
    clock,
    random: new SeededRandom(1),
    submit: vi.fn(),
  });
  await expect(proposer.write({ ...removal, range: { start: '€' } })).rejects.toMatchObject(
    notApplied('ERR_INVALID_ARGUMENT'),
  );
  expect(proposer.open).toBe(0);
});
