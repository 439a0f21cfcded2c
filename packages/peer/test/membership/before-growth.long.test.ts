import { setTimeout as sleep } from 'node:timers/promises';
import { completeNodeOptions } from '@coterie/raft';
import { expect, onTestFinished, test } from 'vitest';
import { codeOf, until } from '../integrity/small-cluster.js';
import { ClusterWithOldCopy } from './old-copy.js';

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
  const cluster = new ClusterWithOldCopy();
  onTestFinished(() => cluster.close());
  const a = await cluster.grow(drawn.hadLearners);
  for (let count = 0; count < drawn.elections; count++)
    await a.transferLeadership({ to: count % 2 === 0 ? 'b' : 'a' }, {});
  await a.close();
  await cluster.divergeCopy(drawn.writes);
  await cluster.put('b', 'k', 'v');

  const { copy, network, joinerLinks } = cluster;
  const termOfCluster = () => cluster.engine('b').replica!.node.status().term;
  const term = termOfCluster();
  copy.latencyMs = drawn.latencyMs;
  if (drawn.cutMs > 0) network.partition([1], joinerLinks);
  if (drawn.mutedMs > 0) for (const link of joinerLinks) network.clog(1, link);
  const repaired = Promise.all([
    sleep(drawn.cutMs).then(() => network.heal()),
    sleep(drawn.mutedMs).then(() => network.unclog()),
  ]);
  // With rare heartbeats, the others' messages arrive before the copy's own checks run.
  const options = completeNodeOptions({ electionTimeoutMs: 1000, heartbeatMs: 200 });
  const failure = await cluster
    .openCopy({ options })
    .then(async (old) => {
      const hasRejoined = () => copy.storage().inspect()?.incarnation !== a.replica!.identity.incarnation;
      await until('the copy stops or rejoins', () => old.status.state === 'failed' || hasRejoined(), 10_000);
      await old.ready(null, {});
    })
    .catch((error: unknown) => error);
  expect(failure).toMatchObject({ code: 'ERR_CORRUPT', retryable: false });
  await cluster.engine('a').close();
  const bytes = copy.disk.paths.map((path) => copy.disk.files.readFile(path));
  expect(Buffer.concat(bytes).includes('own0.'), 'the disk has kept its own write').toBe(true);

  // The copy's delayed messages arrive now.
  await repaired;
  await sleep(200);
  for (const name of ['b', 'c']) {
    await cluster.put(name, 'k', 'later');
    expect(await cluster.get(name, 'key-0')).toBeUndefined();
  }
  // Without a leader, an intact member would believe the copy, and stop.
  expect(termOfCluster(), 'the copy has deposed no leader').toBe(term);

  // Without learners, the newer address book has stopped it. That is stored, so the next open knows it too.
  if (drawn.hadLearners) return;
  expect(await codeOf(cluster.divergeCopy(1))).toBe('ERR_CORRUPT');
});
