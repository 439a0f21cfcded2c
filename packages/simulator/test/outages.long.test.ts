import { expect, it } from 'vitest';
import { outageKinds } from '../src/outages/outage-parameters.js';
import { runSeed } from '../src/sim-run.js';

const plain = { clocks: 'correct', oldBuilds: false, interruptions: true, burstKeys: 0 } as const;

it.each(outageKinds)('expires keys, and no lease, in an outage by %s', { timeout: 120_000 }, async (kind) => {
  const { problems, counts } = await runSeed(1, { members: 5, outages: { ...plain, kinds: [kind] } });
  expect(problems).toEqual([]);
  expect(counts['key expired']).toBeGreaterThan(0);
  expect(counts['lease outlived its TTL']).toBeGreaterThan(0);
});

it('replays a run with wrong clocks exactly', { timeout: 120_000 }, async () => {
  const options = { members: 3, outages: { clocks: 'wrong minority', burstKeys: 0 } } as const;
  const report = await runSeed(2, options);
  expect(report.problems).toEqual([]);
  expect((await runSeed(2, options)).eventHash).toBe(report.eventHash);
});
