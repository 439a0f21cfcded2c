import { expect, it } from 'vitest';
import { createTopics } from '../../src/index.js';
import { threeProcesses } from '../world.js';
import { checkLateCommits } from './late-commits.js';

const seed = Number(process.env['SIM_SEED'] ?? 3);

it(`late commits leave no silent hole (seed ${seed})`, () => checkLateCommits(seed, 5, 30));

it('a trim whose first write is lost leaves no hole', async () => {
  const { world, a } = threeProcesses();
  const topic = createTopics(a.kv, { clock: a.clock, logger: false }).topic('orders', { retention: { count: 10 } });
  const operations = Array.from({ length: 200 }, (_, n) => topic.publishOp(n));
  await world.settle();
  for (const operation of operations) await a.kv.txn({ success: [operation] });
  a.fates.push('lost');
  await world.pass(5_000, 1_000);
  expect((await world.keys()).filter((key) => key.includes('/messages/'))).toHaveLength(200);
  expect(a.fates).toEqual([]);
  expect((await topic.subscribe({ from: 'earliest' }).next()).value).toMatchObject({ data: 0 });
});

it.each([undefined, 'mailer'])('a replay has the rest of a partly trimmed transaction, group: %s', async (group) => {
  const { world, a } = threeProcesses();
  const topic = createTopics(a.kv, { clock: a.clock }).topic('orders', { retention: { count: 4 } });
  await a.kv.txn({ success: Array.from({ length: 8 }, (_, n) => topic.publishOp(n)) });
  await topic.publish(8);
  await world.pass(5_000, 1_000);
  expect((await topic.subscribe({ from: 'earliest', group }).next()).value).toMatchObject({ data: 5 });
});

it.each([12, 17, 40])('replays a trimmed topic that was copied to another store after %i messages', async (total) => {
  const source = threeProcesses();
  const target = threeProcesses();
  const open = ({ kv, clock } = source.a) => createTopics(kv, { clock }).topic('orders', { retention: { count: 10 } });
  const topic = open();
  for (let n = 0; n < total; n++) await topic.publish(n);
  await source.world.pass(5_000, 1_000);
  for (const { key, value } of (await source.a.kv.range({ prefix: '~recipes/' })).entries)
    await target.a.kv.put(key, value);
  const first = open(target.a).subscribe({ from: 'earliest' }).next();
  expect(await Promise.race([first, target.world.settle()])).toMatchObject({ value: { data: total - 10 } });
});
