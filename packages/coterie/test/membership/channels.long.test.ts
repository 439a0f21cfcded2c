import { expect, test } from 'vitest';
import type { Peer } from '../../src/index.js';
import { Site } from '../handles/handles.js';

const patient = { timeout: 30_000 };

test('learners link only for channels, and see each other as healthy after a promotion or a demotion', async () => {
  await using site = await Site.of(3);
  const [first] = Object.entries(site.peers);
  const voter = await site.other(0, { dataDir: ':memory:', cluster: { peers: Object.fromEntries([first!]) } });
  const connected: string[] = [];
  const info = ({ peer }: { peer?: string }, text?: string) => text === 'connected' && connected.push(peer!);
  const logger = { debug: () => undefined, info, warn: () => undefined, error: () => undefined };
  const joining = { learner: true, logger, cluster: { peers: undefined, join: [first![1]] } };
  const b = await site.other(1, joining);
  // Members are listed in the order in which they joined.
  await b.ready();
  const c = await site.other(2, joining);
  await c.ready();
  const view = (member: Peer) => member.status().members.map(({ voter, healthy }) => [voter, healthy]);
  const expectVoters = (...voters: boolean[]) =>
    expect.poll(() => [voter, b, c].map(view), patient).toEqual(voters.map(() => voters.map((each) => [each, true])));
  await expectVoters(true, false, false);
  expect(new Set(connected)).toEqual(new Set([voter.name]));

  const seen: string[] = [];
  await c.subscribe('c', ({ value }) => seen.push(value), { onGap: () => undefined });
  await expect.poll(() => b.publish('c', 'first').then(() => seen), patient).toContain('first');
  const gaps: unknown[] = [];
  await c.subscribe('c', () => undefined, { onGap: (gap) => gaps.push(gap) });
  for (const change of ['promote', 'demote', 'promote'] as const) {
    await voter.members[change](b.name);
    await expectVoters(true, change === 'promote', false);
    await b.publish('c', change);
    await expect.poll(() => seen.at(-1), patient).toBe(change);
  }
  expect(gaps).toEqual([]);
});
