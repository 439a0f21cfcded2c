import { expect, test } from 'vitest';
import { runSeed, type SimOptions } from '../src/index.js';

test('a cluster grows from one member, survives changes and crashes, and replays exactly', async () => {
  const world: SimOptions = {
    simulatedMs: 6000,
    heldMs: 0,
    families: [],
    options: { electionTimeoutMs: 500 },
    membership: {
      formation: 'static',
      founders: 1,
      autopilot: undefined,
      hostsMax: 4,
      actions: ['join', 'remove'],
      actionEveryMs: 500,
      faults: ['crash'],
      faultEveryMs: 3000,
    },
  };
  const report = await runSeed(1, world);
  expect(report.problems).toEqual([]);
  expect(report.acked).toBeGreaterThan(0);
  for (const event of ['member admitted', 'cluster grew from one voter'])
    expect(report.counts[event], event).toBeGreaterThan(0);
  expect(await runSeed(1, world)).toEqual(report);
});
