import { expect, test } from 'vitest';
import { runSeed, type SimOptions } from '../src/index.js';

const calm = { lateMembers: 0, heldMs: 0, remotes: 0, drillEveryMs: 200 };
const timing = { electionTimeoutMs: 300, heartbeatMs: 30 };
const seedsMax = 10;

const worlds: Readonly<Record<string, SimOptions>> = {
  'writes throttled for a catch-up': {
    ...calm,
    members: 3,
    families: [],
    drills: ['lag'],
    simulatedMs: 4000,
    leaseClients: 0,
    paceMs: 5,
    clients: 4,
    checkpointBytes: 4096,
    snapshotChunkBytes: 256,
    options: { ...timing, snapshotTransferMs: 500, trailingEntries: 0, heldLogBytes: 256 },
  },
  'commit learned in an election': {
    ...calm,
    members: 5,
    families: ['network'],
    drills: ['changes'],
    simulatedMs: 8000,
    paceMs: 300,
    clients: 2,
    options: { ...timing, leaseReads: false },
  },
};

test.each(Object.entries(worlds))('all checks pass in a run that counts "%s"', async (event, world) => {
  let count = 0;
  for (let seed = 1; seed <= seedsMax && count === 0; seed++) {
    const { problems, counts } = await runSeed(seed, world);
    expect(problems, `seed ${seed}`).toEqual([]);
    count = counts[event] ?? 0;
  }
  expect(count).toBeGreaterThan(0);
});
