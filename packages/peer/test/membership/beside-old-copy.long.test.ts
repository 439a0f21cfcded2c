import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import type { PeerEngine } from '../../src/calls/peer-engine.js';
import { Machine } from '../integrity/small-cluster.js';
import { ClusterWithOldCopy } from './old-copy.js';

/** A change gives the copy a configuration with a higher version than the cluster's. */
const changes = {
  none: () => Promise.resolve(),
  add: (copy: PeerEngine) => copy.changeMembers({ kind: 'add', name: 'd', url: 'memory://d', learner: true }, {}),
  remove: (copy: PeerEngine) => copy.changeMembers({ kind: 'remove', name: 'c' }, {}),
};
/** Long enough for several rounds of requests and for an election. */
const besideMs = 2500;

const cases = (['none', 'add', 'remove'] as const).flatMap((change) =>
  (change === 'remove' ? [true] : [false, true]).flatMap((hadLearners) =>
    // Restarted members have no leader, so only their longer log exposes the copy's change. See the known issues.
    [
      { restarts: false, copyWrites: 40, clusterWrites: 0 },
      { restarts: false, copyWrites: 1, clusterWrites: 0 },
      { restarts: true, copyWrites: 40, clusterWrites: change === 'none' ? 0 : 60 },
    ].map((history) => ({ change, hadLearners, ...history })),
  ),
);

test.for(cases)('intact members keep serving beside a diverged copy of a sole voter: %j', async (drawn) => {
  const cluster = new ClusterWithOldCopy();
  onTestFinished(() => cluster.close());
  await (await cluster.grow(drawn.hadLearners)).close();
  await cluster.divergeCopy(drawn.copyWrites, changes[drawn.change]);
  for (let count = 0; count <= drawn.clusterWrites; count++) await cluster.put('b', 'k', 'acknowledged');
  await cluster.put('c', 'k', 'acknowledged');
  const ids = () => ['b', 'c'].map((name) => cluster.engine(name).replica?.identity.memberId);
  const before = ids();

  if (drawn.restarts) await Promise.all(['b', 'c'].map((name) => cluster.engine(name).close()));
  await cluster.openCopy();
  if (drawn.restarts) await Promise.all(['b', 'c'].map((name) => cluster.openJoiner(name)));
  await sleep(besideMs);
  // A starting member that has a link to the copy cannot tell which log is right. It may stop, but erases nothing.
  if (drawn.restarts && drawn.hadLearners) {
    await cluster.close();
    await Promise.all(['b', 'c'].map((name) => cluster.openJoiner(name)));
  }

  for (const name of ['b', 'c']) {
    await cluster.put(name, 'later', name);
    expect([await cluster.get(name, 'k'), await cluster.get(name, 'key-0')]).toEqual(['acknowledged', undefined]);
  }
  expect(ids()).toEqual(before);
});

test('a rebuilding member keeps its log beside a copy that knows only its earlier id', async () => {
  const cluster = new ClusterWithOldCopy();
  onTestFinished(() => cluster.close());
  const machine = new Machine();
  const replaceDisk = async () => {
    await cluster.engine('c').close();
    Object.assign(cluster.machines, { c: machine });
    await (await cluster.openJoiner('c')).ready(null, { timeoutMs: 15_000 });
  };
  await (await cluster.grow(true, replaceDisk)).close();
  await cluster.divergeCopy(40);
  await Promise.all(['b', 'c'].map((name) => cluster.engine(name).close()));
  const { incarnation } = machine.storage().inspect()!;
  machine.storage().condemnStore({ reason: 'damaged', checkpoint: 0, differs: true });

  await cluster.openCopy();
  await sleep(1300);
  await cluster.openJoiner('c');
  await sleep(besideMs);
  expect(machine.storage().inspect()?.incarnation).toBe(incarnation);
});
