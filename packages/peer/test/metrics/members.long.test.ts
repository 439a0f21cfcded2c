import { guardedLogger } from '@coterie/kv';
import { expect, test } from 'vitest';
import { toPrometheusText } from '../../src/index.js';
import { GrowingCluster } from '../membership/growing-cluster.js';

const patiently = { timeout: 30_000, interval: 20 };

test("a member's join, promotion and removal are each logged once, and its metrics are then removed", async () => {
  const events: { event?: string; peer?: string; member?: string }[] = [];
  const logger = { ...guardedLogger(undefined), info: (fields: object) => void events.push(fields) };
  await using cluster = new GrowingCluster({ logger, electionTimeoutMs: 1000 });
  const founders = await cluster.found(['a', 'b', 'c']);
  const scrape = async (): Promise<string> =>
    toPrometheusText(await Promise.all(founders.map((each) => each.metrics())));
  const ofD = (peer: string): unknown[] =>
    events.filter((each) => each.peer === peer && each.member === 'd').map(({ event }) => event);

  await cluster.join('d', ['a']);
  await expect.poll(() => ofD('a'), patiently).toContain('member-promoted');
  expect(await scrape()).toMatch(/^coterie_replication_lag_entries\{.*member="d"\}/m);
  await founders[0]!.members.remove('d');

  await expect.poll(scrape, patiently).not.toContain('member="d"');
  for (const { name } of founders) {
    const changes = ofD(name).filter((event) => event !== 'member-up' && event !== 'member-down');
    expect(changes).toEqual(['member-added', 'member-promoted', 'member-removed']);
  }
});
