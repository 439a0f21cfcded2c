import { keyAlone, newestFeatureLevel, type WriteRequest } from '@coterie/kv/commands';
import { SeededRandom } from '@coterie/raft/testing';
import { WriteQueue } from '@coterie/session';
import { expect, test } from 'vitest';
import { Process, WriteCluster } from './write-cluster.js';
import { MemoryStore } from '../machine/memory-store.js';
import { settle } from '../machine/virtual-clock.js';

const [large, small] = [new Uint8Array(1_000_000), new Uint8Array(1)];
const documents = 20;
/** An entry applies so many writes that each look up another document. */
const perEntry = 17;

const comparing = (key: string): WriteRequest => {
  const compare = [{ target: 'version', range: keyAlone(key), sign: '>', operand: 0 }] as const;
  return { kind: 'txn', compare, success: [], failure: [] };
};
const failingPut = (key: string): WriteRequest => ({ kind: 'put', key, value: small, prev: false, ifRevision: 1 });

/** One process with its write queue. A round trip takes a millisecond, and commits what was submitted. */
async function setUp() {
  const cluster = new WriteCluster(new SeededRandom(1));
  const submitted: Uint8Array[] = [];
  const counts = { commands: 0, roundTrips: 0 };
  const process = new Process(cluster, new MemoryStore(), {
    submit: (more) => (submitted.push(...more), { ok: true }),
  });
  const queue = new WriteQueue({
    clock: cluster.clock,
    turns: { defer: queueMicrotask },
    whyRefuse: (request) => process.proposer.whyFull(request),
    take: (request, control) => process.proposer.write(request, control),
  });
  const until = async (work: Promise<unknown>): Promise<void> => {
    let done = false;
    for (void work.finally(() => (done = true)); !done; counts.roundTrips++) {
      counts.commands += submitted.length;
      while (submitted.length > 0) cluster.append(submitted.splice(0, 128));
      process.applyAll();
      cluster.clock.advance(1);
      await settle();
    }
  };
  const burst = (length: number, make: (key: string) => WriteRequest) =>
    Promise.all(Array.from({ length }, (_, at) => queue.write(make(`doc${at % documents}`))));
  await until(queue.write({ kind: 'raiseLevel', level: newestFeatureLevel, members: [] }));
  await until(burst(documents, (key) => ({ kind: 'put', key, value: large, prev: false })));
  return {
    clock: cluster.clock,
    proposer: process.proposer,
    queue,
    until,
    burst,
    counts: Object.assign(counts, { commands: 0, roundTrips: 0 }),
  };
}

test.each([
  ['transactions', comparing],
  ['conditional puts', failingPut],
])('a burst of %s that apply postpones needs only a linear number of resends and round trips', async (_, make) => {
  const { until, burst, counts } = await setUp();
  await until(burst(2_000, make));
  expect(counts.commands).toBeLessThan(4 * 2_000);
  expect(counts.roundTrips).toBeLessThan((1.5 * 2_000) / perEntry);
});

test.each([
  ['transactions', comparing],
  ['conditional puts', failingPut],
])('a lease renewal overtakes most of a burst of slow %s, even after a fast burst', async (_, make) => {
  const { clock, queue, until, burst, counts } = await setUp();
  await until(burst(4_000, () => make('missing')));
  expect(counts.roundTrips, 'the window grows for fast writes').toBeLessThan(20);
  clock.advance(1_000);
  counts.roundTrips = 0;
  const slow = burst(2_000, make);
  await until(queue.write({ kind: 'renewLeases', leases: [] }));
  expect(counts.roundTrips).toBeLessThan(30);
  await until(slow);
});

test('a closing process sends a whole burst of transactions in one round trip', async () => {
  const { proposer, queue, until, burst, counts } = await setUp();
  const all = burst(4_000, () => comparing('missing'));
  queue.flush(proposer);
  expect(queue.size).toBe(0);
  await until(all);
  expect(counts).toEqual({ commands: 4_000, roundTrips: 1 });
});
