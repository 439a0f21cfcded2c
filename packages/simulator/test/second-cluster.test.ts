import { SeededRandom } from '@coterie/raft/testing';
import { expect, test } from 'vitest';
import { drawMembership } from '../src/membership/draw-membership.js';
import { Hosting } from '../src/membership/hosting.js';
import { MembershipWorld } from '../src/membership/membership-world.js';
import { checkSecondCluster } from '../src/membership/second-cluster.js';
import { runUntil } from '../src/run-until.js';

test('a restart that is still scheduled does not start a second process on the wiped founder', async () => {
  const parameters = drawMembership(1, {
    heldMs: 0,
    options: { electionTimeoutMs: 300, heartbeatMs: 60 },
    membership: { formation: 'static', founders: 1, autopilot: undefined },
  });
  const world = new MembershipWorld(1, parameters);
  const hosting = new Hosting(world, new SeededRandom(1));
  const founder = world.hosts[0]!;
  for (const host of [founder, hosting.provision(), hosting.provision()]) world.ensureRunning(host);
  const voters = (): number | undefined => world.confs.latest?.conf.voters.length;
  expect(await runUntil(world, () => voters() === 3, 20_000)).toBe(true);
  await runUntil(world, () => false, 500);
  hosting.startWithin(founder, 1000);
  await checkSecondCluster(world, (_, condition) => runUntil(world, condition, 20_000));
  expect(world.counts.of('second cluster beside the first')).toBe(1);
  expect(world.problems).toEqual([]);
});
