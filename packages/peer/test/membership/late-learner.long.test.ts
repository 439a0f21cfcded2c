import { setTimeout as sleep } from 'node:timers/promises';
import { expect, onTestFinished, test } from 'vitest';
import { until } from '../integrity/small-cluster.js';
import { ClusterWithOldCopy } from './old-copy.js';

/** Longer than the election timeout, after which a starting member stops waiting for reports. */
const lateMs = 1500;

test('a restarted sole voter serves each learner from its own report on, however late that is', async () => {
  const cluster = new ClusterWithOldCopy();
  onTestFinished(() => cluster.close());
  const a = await cluster.openOriginal();
  for (const name of ['b', 'c']) await (await cluster.openJoiner(name)).ready(null, {});
  await a.close();
  const termOf = (name: string) => cluster.engine(name).replica!.node.status().term;
  const hasWrite = (name: string) => async () => (await cluster.get(name, 'k')) === 'v';
  const term = termOf('c');

  // `c` hears the voter, but its report does not arrive.
  cluster.network.clog(cluster.joinerLinks[1]!, 1);
  await cluster.openOriginal();
  await cluster.put('a', 'k', 'v');
  await until('the learner that has reported has the write', hasWrite('b'), 10_000);
  await sleep(lateMs);
  expect(termOf('a')).toBeGreaterThan(term);
  expect(termOf('c'), 'the other learner has got no Raft message').toBe(term);

  cluster.network.unclog();
  await until('the late learner has the write', hasWrite('c'), 10_000);
});
