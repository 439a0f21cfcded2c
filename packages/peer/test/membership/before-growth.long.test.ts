import { completeNodeOptions, MemoryNetwork } from '@coterie/raft';
import { expect, onTestFinished, test } from 'vitest';
import { PortStorage } from '../../src/data-dir/port-storage.js';
import { type Machine, SmallCluster, until } from '../integrity/small-cluster.js';

const clocks = { wallMs: Date.now, read: () => ({ wallMs: Date.now(), uptimeMs: performance.now(), bootId: 'boot' }) };

/**
 * The others reach the copy right after its open, during it, or after it has given up waiting for them.
 * While it is muted, it hears their calls but gets no answers.
 */
const starts = [
  { latencyMs: 0, cutMs: 0, mutedMs: 0 },
  { latencyMs: 0, cutMs: 1500, mutedMs: 0 },
  { latencyMs: 150, cutMs: 0, mutedMs: 1500 },
  { latencyMs: 0, cutMs: 1300, mutedMs: 2000 },
];
/** With many writes, the copy has the longer log. With many elections, the cluster has the later term. */
const histories = [1, 40].flatMap((writes) => [0, 4].map((elections) => ({ writes, elections })));
const cases = [false, true].flatMap((hadLearners) =>
  starts.flatMap((start) => histories.map((history) => ({ hadLearners, ...start, ...history }))),
);

test.for(cases)('a diverged copy of a sole voter stops and keeps its writes: %j', async (drawn) => {
  const cluster = new SmallCluster(['a', 'b', 'c']);
  onTestFinished(() => cluster.close());
  const join = () => ['memory://a'];
  const peers = { a: 'memory://a' };
  const options = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 10 });
  const openOn = (machine: Machine, on: MemoryNetwork, more = {}) => {
    // With the clocks of a real disk, a sole voter's open includes its election.
    const storage = new PortStorage({ ...machine.ports(), clocks });
    return cluster.open('a', { peers, options, storage, transport: on.transport(), ...more });
  };
  const original = cluster.machines['a']!;
  await (await openOn(original, cluster.network)).close();

  const a = await openOn(original, cluster.network, { join });
  let copy = original.copy();
  for (const name of ['b', 'c'])
    await (await cluster.open(name, { peers: {}, options, join, learner: true })).ready(null, {});
  if (drawn.hadLearners) copy = original.copy();
  for (const name of ['b', 'c']) await a.changeMembers({ kind: 'promote', name }, {});
  // A member takes over only after it has applied its promotion.
  for (const name of ['b', 'c']) await cluster.put(name, 'k', name);
  for (let count = 0; count < drawn.elections; count++)
    await a.transferLeadership({ to: count % 2 === 0 ? 'b' : 'a' }, {});
  await a.close();

  await openOn(copy, new MemoryNetwork());
  await cluster.fill('a', drawn.writes, 'own');
  await cluster.engine('a').close();
  await cluster.put('b', 'k', 'v');

  copy.latencyMs = drawn.latencyMs;
  const { incarnation } = a.replica!.identity;
  const { network } = cluster;
  const others = ['b', 'c'].map((name) => cluster.engine(name).replica!.identity.link!);
  if (drawn.cutMs > 0) network.partition([1], others);
  if (drawn.mutedMs > 0) for (const link of others) network.clog(1, link);
  setTimeout(() => network.heal(), drawn.cutMs);
  setTimeout(() => network.unclog(), drawn.mutedMs);
  // With rare heartbeats, the others' messages arrive before the copy's own checks run.
  const slowTicks = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 200 });
  const failure = await openOn(copy, network, { options: slowTicks })
    .then(async (old) => {
      const hasRejoined = () => copy.storage().inspect()?.incarnation !== incarnation;
      await until('the copy stops or rejoins', () => old.status.state === 'failed' || hasRejoined(), 10_000);
      await old.ready(null, {});
    })
    .catch((error: unknown) => error);
  expect(failure).toMatchObject({ code: 'ERR_CORRUPT', retryable: false });
  await cluster.engine('a').close();

  await cluster.put('b', 'k', 'later');
  expect(await cluster.get('b', 'key-0')).toBeUndefined();
  const bytes = copy.disk.paths.map((path) => copy.disk.files.readFile(path));
  expect(Buffer.concat(bytes).includes('own0.'), 'the disk has kept its own write').toBe(true);
});
