// Corners that a drawn seed reaches rarely, or with too short a burst.
import { expect, it } from 'vitest';
import { runSeed } from '../src/sim-run.js';

const fast = { linkRate: 1_250_000, roundTripMs: 1, diskRate: 2_000_000, syncMs: 1 };
const slowDisk = { ...fast, diskRate: 5_000, syncMs: 20 };
const thin = { linkRate: 1_100, roundTripMs: 150, diskRate: 100_000, syncMs: 50 };
const six = [0, 1, 3, 4, 5, 6];
const bursts = ['burst with lagBytes', 'burst'] as const;

it.each([
  ['one slow disk', [fast, fast, slowDisk], [0], 500_000, 130, 512],
  ['slow disks through a large checkpoint', [slowDisk, slowDisk, slowDisk], [0, 1, 3], 500_000, 60, 512],
  ['the slowest disk for six writers', [slowDisk, slowDisk, slowDisk], six, 620_000, 12, 64],
  ['the minimum link for six writers', [thin, thin, thin], six, 260_000, 8, 64],
  ["writers that fill the leader's queue", [fast, fast, { ...fast, linkRate: 40_000 }], six, 1_000_000, 33, 64],
])('%s', { timeout: 300_000 }, async (_, members, writers, valueBytes, values, memoryMiB) => {
  const load = { writers, valueBytes, values, memoryBytes: memoryMiB * 2 ** 20, join: false, backup: false };
  const clients = Array.from({ length: 5 }, () => members[0]!);
  for (const kind of bursts)
    expect((await runSeed(1, { capacities: { kind, members, clients, learners: 0, ...load } })).problems).toEqual([]);
});

it.each([
  ['a writer whose own link is the slowest uses both of its directions', 1007],
  ["several writers of large values wait for one follower's slow disk", 3021],
  ['a leader prepares its next log segment during a checkpoint', 4013],
  ["a leader's log write waits for the group before it, during a checkpoint", 710000],
  ['a group of many small batches shares the disk with a checkpoint', 711067],
  ["a distant client's window doubles in each round", 711118],
  ["a member's own small put passes its slow checkpoint", 21],
  ["a snapshot's history is not synced block by block", 9100223],
  ["several sessions' windows grow before the leader's slow disk holds them", 307],
])('%s', { timeout: 300_000 }, async (_, seed) => {
  for (const kind of bursts) expect((await runSeed(seed, { capacities: { kind } })).problems).toEqual([]);
});
