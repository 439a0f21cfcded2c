import { expect, it } from 'vitest';
import { runSeed } from '../src/sim-run.js';

const small = { voters: 3, learners: 0, clients: 1, roundTripMs: 2, paceMs: 600, rounds: 1 };

it('delivers every message without a gap while nothing fails', { timeout: 60_000 }, async () => {
  const { problems, counts } = await runSeed(1, { channels: { ...small, scenario: 'calm', learners: 2 } });
  expect(problems).toEqual([]);
  expect(counts['message received']).toBeGreaterThan(0);
  expect(counts['reply']).toBeGreaterThan(0);
});

it('reports lost messages as gaps, and replays exactly', { timeout: 60_000 }, async () => {
  const channels = { ...small, scenario: 'faults', faults: ['partition', 'loss'], rounds: 2 } as const;
  const report = await runSeed(1, { channels });
  expect(report.problems).toEqual([]);
  expect(report.counts['message lost in a gap']).toBeGreaterThan(0);
  expect((await runSeed(1, { channels })).eventHash).toBe(report.eventHash);
});

it("keeps a client's subscriptions through two elections that are a second apart", { timeout: 60_000 }, async () => {
  const { problems, counts } = await runSeed(1011, { channels: { scenario: 'calm' } });
  expect(problems).toEqual([]);
  expect(counts['leadership transfer']).toBeGreaterThan(1);
});

it.each(['large append', 'moving client', 'unknown member'] as const)('passes the scenario %s', async (scenario) => {
  const { problems } = await runSeed(1, { channels: { ...small, scenario } });
  expect(problems).toEqual([]);
});
