import { setFlagsFromString } from 'node:v8';
import { runInNewContext } from 'node:vm';
import { describe, expect, test } from 'vitest';
import { ReadQueue, type ReadWaiter } from '../../src/node/reads.js';
import { command, DriverWorld } from './driver-world.js';

setFlagsFromString('--expose-gc');
const gc = runInNewContext('gc') as () => void;

function retainedBytes(): number {
  gc();
  return process.memoryUsage().heapUsed;
}

test('a follower’s reads are retried with the next leader when the leader steps down', () => {
  const world = new DriverWorld(3, 12);
  const old = world.leader();
  world.run(500);
  const follower = world.members.find((member) => member !== old)!;
  let asked = 0;
  let served = 0;
  const ask = (): void => {
    asked++;
    follower.node.read({ cancelled: false, settle: (error) => (served += error === undefined ? 1 : 0) });
    world.run(5);
  };
  // Its disk stands still, so it steps down while the others still take it for their leader.
  old.log.append = () => undefined;
  old.node.submit([command('stuck')]);
  while (old.node.isLeader) ask();
  while (!world.members.some((member) => member !== old && member.node.isLeader)) ask();
  world.until('all are served', () => served === asked);
  expect(asked).toBeGreaterThan(10);
});

test('a read is retried if its request or response is lost', () => {
  const world = new DriverWorld(3, 13);
  world.leader();
  world.run(500);
  world.network.setFaults({ loss: 0.3 });
  let served = 0;
  for (let asked = 0; asked < 60; asked++) {
    for (const member of world.members) {
      member.node.read({ cancelled: false, settle: (error) => (served += error === undefined ? 1 : 0) });
    }
    world.run(20);
  }
  world.network.setFaults({});
  world.until('all are served', () => served === 180);
  expect(served).toBe(180);
});

test('a follower’s read completes with the late response to its first request, even after a retry', () => {
  const world = new DriverWorld(3, 14);
  const leader = world.leader();
  world.run(500);
  const follower = world.members.find((member) => member !== leader)!;
  const receive = follower.node.receive.bind(follower.node);
  follower.node.receive = (messages) => {
    for (const message of messages)
      world.time.schedule(message.type === 'readIndexResponse' ? 2_500 : 0, () => receive([message]));
  };
  const results: unknown[] = [];
  follower.node.read({ cancelled: false, settle: (error) => results.push(error) });
  world.run(2_400);
  expect(results).toEqual([]);
  world.run(300);
  expect(results).toEqual([undefined]);
});

describe.each<[string, (queue: ReadQueue) => void]>([
  ['a leader', () => undefined],
  ["the leader's response", (queue) => queue.open(0)],
  [
    'the local state machine to catch up',
    (queue) => queue.answered([{ token: queue.open(0), index: 7 }], () => undefined),
  ],
])('reads that wait for %s', (_, advance) => {
  test('stop counting toward the queue limit once cancelled, and the other reads are served in order', () => {
    const queue = new ReadQueue(4);
    const settled: string[] = [];
    const read = (name: string): ReadWaiter => {
      const waiter: ReadWaiter = { cancelled: false, settle: (error) => settled.push(error ? `${name} fails` : name) };
      queue.add(waiter);
      return waiter;
    };
    read('first');
    for (let n = 0; n < 10; n++) {
      const abandoned = [read('abandoned'), read('abandoned')];
      advance(queue);
      for (const waiter of abandoned) waiter.cancelled = true;
      queue.sweep();
    }
    for (const name of ['second', 'third', 'fourth', 'fifth']) read(name);
    queue.answered([{ token: queue.open(0), index: 7 }], () => undefined);
    queue.applied(7);
    expect(settled).toEqual(['fifth fails', 'first', 'second', 'third', 'fourth']);
  });
});

test('cancelled reads retain under 16 bytes of heap each on a member whose state machine lags', () => {
  const readsMax = 10_000;
  const reads = 20 * readsMax;
  const queue = new ReadQueue(readsMax);
  const before = retainedBytes();
  for (let index = 1; index <= reads; index++) {
    queue.add({ cancelled: true, settle: () => expect.unreachable('a cancelled read was settled') });
    queue.answered([{ token: queue.open(0), index }], () => undefined);
    if (index % readsMax === 0) queue.sweep();
  }
  // Even an empty object for each read would take more.
  expect((retainedBytes() - before) / reads).toBeLessThan(16);
  // This also keeps the queue alive during the measurement.
  queue.applied(reads);
});

test('the response to a cancelled read serves an earlier one whose request was lost', () => {
  const queue = new ReadQueue(4);
  const served: number[] = [];
  queue.add({ cancelled: false, settle: (_, index) => served.push(index) });
  queue.open(0);
  queue.add({ cancelled: true, settle: () => undefined });
  const token = queue.open(0);
  queue.sweep();
  queue.answered([{ token, index: 7 }], () => undefined);
  queue.applied(7);
  expect(served).toEqual([7]);
});
