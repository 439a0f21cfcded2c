import { expect, test } from 'vitest';
import { runSeed, type SimOptions } from '../src/index.js';

test.each([
  { runbook: 'restore', event: 'backup restored' },
  { runbook: 'recover', event: 'cluster recovered' },
] as const)('the runbook $runbook survives crashes, and replays exactly', async ({ runbook, event }) => {
  const world: SimOptions = {
    simulatedMs: 1,
    families: [],
    options: { electionTimeoutMs: 500 },
    operations: { founders: 3, autopilot: false, firstLevel: 6, burst: false, crashChance: 0.2, runbooks: [runbook] },
  };
  const report = await runSeed(2, world);
  expect(report.problems).toEqual([]);
  for (const each of [event, 'client moved to a new history', 'lock acquired', 'change watched'])
    expect(report.counts[each], each).toBeGreaterThan(0);
  expect(await runSeed(2, world)).toEqual(report);
});
