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

it.each([1, 2, 3])(
  'expires no key early if half of the clocks are ahead (seed %d)',
  { timeout: 120_000 },
  async (seed) => {
    const outages = { ...plain, kinds: ['reboot'], clocks: 'wrong minority', rounds: 12 } as const;
    const { problems, counts } = await runSeed(seed, { members: 2, outages });
    expect(problems).toEqual([]);
    expect(counts['clock ahead']).toBeGreaterThan(0);
  },
);

it('replays a run with wrong clocks exactly', { timeout: 120_000 }, async () => {
  const options = { members: 3, outages: { clocks: 'wrong minority', burstKeys: 0 } } as const;
  const report = await runSeed(2, options);
  expect(report.problems).toEqual([]);
  expect((await runSeed(2, options)).eventHash).toBe(report.eventHash);
});
