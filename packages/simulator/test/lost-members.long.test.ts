import { expect, test } from 'vitest';
import { runSeed, type MembershipParameters } from '../src/index.js';

const cases: [event: string, heldMs: number, membership: Partial<MembershipParameters>][] = [
  ['member lost below level 9', 7000, { formation: 'static', founders: 5, actions: ['join'], faults: ['destroy'] }],
  ['killed during leave', 0, { founders: 3, actions: ['join', 'leave', 'leave'], faults: ['wipe'] }],
];

test.each(cases)('the cluster converges after this event: %s', async (event, heldMs, more) => {
  const membership = { hostsMax: 6, joinTimeoutMs: 2000, actionEveryMs: 500, faultEveryMs: 2000, ...more };
  const world = { simulatedMs: 8000, paceMs: 800, heldMs, families: [], options: { electionTimeoutMs: 500 } };
  let events = 0;
  for (let seed = 1; seed <= 4; seed++) {
    const { problems, counts } = await runSeed(seed, { ...world, membership });
    expect(problems, `seed ${seed}`).toEqual([]);
    events += counts[event] ?? 0;
  }
  expect(events).toBeGreaterThan(0);
});

test('a new leader promotes nobody after an inherited removal has cost it the quorum', async () => {
  expect((await runSeed(267_338_414, { membership: {}, meanMs: 60_000 })).problems).toEqual([]);
});
