// Ordinary programs, which must not pay for the protection of slow members.
import { expect, it } from 'vitest';
import type { Capacities } from '../src/capacities/draw-capacities.js';
import { runCapacities } from '../src/capacities/run-capacities.js';

const fast = { linkRate: 1_250_000, roundTripMs: 1, diskRate: 2_000_000, syncMs: 1 };
const far = { ...fast, roundTripMs: 100 };
const overseas = { ...fast, roundTripMs: 700 };
const usual = { members: [fast, fast, fast], clients: [fast], learners: 0, writers: [1], memoryBytes: 2 ** 29 };
const steady = { kind: 'slow minority', valueBytes: 75_000, values: 1, rounds: 160, everyMs: 50 } as const;
const blocked = { kind: 'blocked event loop', blocked: { machine: 0, sliceMs: 300 } } as const;

it.each<[string, Partial<Capacities>]>([
  [
    'a steady load beside a learner on a thin link',
    { ...steady, members: [fast, fast, fast, { ...fast, linkRate: 625 }], learners: 1, minority: [3] },
  ],
  [
    "a steady load while a follower's disk pauses",
    { ...steady, minority: [2], outage: { machines: [2], part: 'diskRate', rate: 0, afterMs: 2_000, forMs: 3_500 } },
  ],
  ['an import on a solo peer with a blocked event loop', { ...blocked, members: [fast], writers: [0] }],
  ["a client's import through that peer", { ...blocked, members: [fast] }],
  ["a follower's import through a leader with a blocked event loop", blocked],
  ["a client's import through that leader", { ...blocked, writers: [3] }],
  ...[1_100, 1_300].map((sliceMs): [string, Partial<Capacities>] => [
    `an import over 5 Mbit/s by a client that computes in slices of ${sliceMs} ms`,
    {
      ...blocked,
      ...{ members: [fast], clients: [{ ...fast, linkRate: 625, roundTripMs: 20 }], writers: [1] },
      ...{ blocked: { machine: 1, sliceMs }, valueBytes: 50_000, values: 600 },
    },
  ]),
  [
    'periodic batches between distant members',
    { kind: 'periodic batches', members: [far, far, far], valueBytes: 50_000, values: 20, everyMs: 2_000 },
  ],
  [
    'a steady load whose commits take most of a second',
    {
      ...steady,
      kind: 'steady load',
      members: [overseas, overseas, overseas],
      writers: [0],
      valueBytes: 150_000,
      electionTimeoutMs: 3_000,
    },
  ],
])('%s', async (_, choice) => {
  expect((await runCapacities(1, { ...usual, outage: undefined, ...choice })).problems).toEqual([]);
});

it("a stalled follower is not blamed for the other one's upload, and a real delay is still found", async () => {
  const thin = { ...fast, linkRate: 625 };
  const outage = { machines: [2], part: 'diskRate', rate: 0, afterMs: 3_000, forMs: 3_500 } as const;
  const common = { ...usual, kind: 'slow minority', minority: [2], outage, rounds: 1, valueBytes: 100_000 } as const;
  expect((await runCapacities(1, { ...common, members: [fast, thin, thin], values: 79 })).problems).toEqual([]);
  // Both disks are slow, so the commits wait as if the leader needed the minority.
  const both = { ...outage, machines: [1, 2], rate: 100, afterMs: 0 };
  const { problems } = await runCapacities(1, { ...common, outage: both, values: 20 });
  expect(problems).toContainEqual(expect.stringContaining('beside a slow minority, small puts'));
});
