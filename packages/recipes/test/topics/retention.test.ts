import { createKv, type AnyKv } from '@coterie/kv';
import fc from 'fast-check';
import { expect, it, vi } from 'vitest';
import {
  createLocks,
  createTopics,
  type TopicMessage,
  type TopicOptions,
  type TopicSubscription,
} from '../../src/index.js';
import { threeProcesses, type Process, type World } from '../world.js';

const dayMs = 86_400_000;
const prefix = '~recipes/topic/orders/';
const topicIn = ({ kv }: Process, retention?: TopicOptions['retention']) =>
  createTopics(kv).topic<number>('orders', { retention });

async function publish(world: World, process: Process, count: number, retention?: TopicOptions['retention']) {
  const topic = topicIn(process, retention);
  await Promise.all(Array.from({ length: count }, (_, n) => topic.publish(n)));
  await world.pass(10_000, 1_000);
}

/** The data of the next message, or the code of the error. */
const next = (subscription: TopicSubscription<number>): Promise<unknown> =>
  subscription.next().then(
    ({ value }) => (value as TopicMessage<number>).data,
    (error: unknown) => (error as { code: string }).code,
  );

const daysOf = async (world: World, part: string): Promise<number[]> => {
  const keys = (await world.keys()).filter((each) => each.startsWith(prefix + part));
  return Promise.all(keys.map(async (key) => Math.round((await createKv(world.engine).ttl(key))! / dayMs)));
};

/** Creates a group, which has no subscriber while 3 of 5 messages are trimmed. `forgetCount` hides why. */
async function groupWithGap() {
  const scene = threeProcesses({ timesRecipes: true });
  const { world, a } = scene;
  await topicIn(a).publish(-1);
  const idle = topicIn(a).subscribe({ group: 'g' });
  await idle.ready;
  await idle.close();
  await publish(world, a, 4, { count: 2 });
  const forgetCount = () => a.kv.delete(`${prefix}retention/count`);
  return { ...scene, forgetCount };
}

it('follows a stored count until it expires, and does not renew it', async () => {
  const { world, a, b } = threeProcesses({ timesRecipes: true });
  const count = async () => (await b.kv.range({ prefix: `${prefix}messages/` }, { countOnly: true })).count;
  await publish(world, a, 1, { count: 3 });
  await world.pass(dayMs / 2, dayMs / 2);
  await publish(world, b, 5);
  expect(await count()).toBe(3);
  await world.pass(dayMs / 2, dayMs / 2);
  await publish(world, b, 5);
  expect(await count()).toBe(8);
});

it('gives a group and its dead letters the stored retention', async () => {
  const { world, a, b } = threeProcesses({ timesRecipes: true });
  await publish(world, a, 2, { ms: 30 * dayMs });
  await using subscription = topicIn(b).subscribe({ group: 'g', maxAttempts: 1 });
  await ((await subscription.next()).value as TopicMessage<number>).nack();
  expect(await next(subscription)).toBe(1);
  expect([await daysOf(world, 'groups/g/cursor'), await daysOf(world, 'dead/g/messages/')]).toEqual([[60], [30]]);
});

it.each(['its store', 'a lock'])('stores the retention before a publish through %s resolves', async (through) => {
  const { world, a, b } = threeProcesses({ timesRecipes: true });
  const retention = { ms: 30 * dayMs, count: 2 };
  const configure = (kv: AnyKv) => createTopics(kv).topic('orders', { retention }).publish(0);
  if (through === 'its store') await configure(a.kv);
  else
    await createLocks(a.kv)
      .mutex('m')
      .run((lock) => configure(lock.kv));
  expect(await b.kv.get(`${prefix}retention/count`)).toMatchObject({ value: '2' });
  await topicIn(b).publish(1);
  expect(await daysOf(world, 'messages/')).toEqual([30, 30]);
});

it('stores a count from a transaction of a lock, for as long as the stored age', async () => {
  const { world, a, b } = threeProcesses({ timesRecipes: true });
  const topicOf = (kv: AnyKv) => createTopics(kv).topic('orders', { retention: { count: 2 } });
  await createLocks(a.kv)
    .mutex('m')
    .run((lock) => lock.kv.txn({ success: [topicOf(lock.kv).publishOp(0)] }));
  expect(await daysOf(world, 'retention/count')).toEqual([1]);
  await publish(world, b, 1, { ms: 30 * dayMs });
  await topicOf(a.kv).publish(1);
  expect(await daysOf(world, 'retention/count')).toEqual([30]);
});

it('gives dead letters, and later its cursor, a retention that was stored after the group had started', async () => {
  const { world, a, b } = threeProcesses({ timesRecipes: true });
  await using subscription = topicIn(b).subscribe({ group: 'g', maxAttempts: 1 });
  await using idle = topicIn(b).subscribe({ group: 'idle' });
  await Promise.all([subscription.ready, idle.ready]);
  await publish(world, a, 2, { ms: 30 * dayMs });
  await ((await subscription.next()).value as TopicMessage<number>).nack();
  expect(await next(subscription)).toBe(1);
  expect(await daysOf(world, 'dead/g/messages/')).toEqual([30]);
  await world.pass(dayMs / 10, dayMs / 100);
  expect(await daysOf(world, 'groups/idle/cursor')).toEqual([60]);
});

it('keeps the order of unawaited publishes through any mix of handles, across trims', async () => {
  const retention = fc.record({ ms: fc.constant(30 * dayMs), count: fc.constant(200) }, { requiredKeys: [] });
  const stretch = fc.record({ retention, length: fc.integer({ min: 1, max: 30 }), pause: fc.nat(8) });
  await fc.assert(
    fc.asyncProperty(retention, fc.array(stretch, { minLength: 2, maxLength: 6 }), async (stored, stretches) => {
      const { world, a, b } = threeProcesses({ timesRecipes: true });
      await publish(world, b, 1, stored);
      const published: Promise<unknown>[] = [];
      for (const { retention, length, pause } of stretches) {
        for (let left = length; left > 0; left--) published.push(topicIn(a, retention).publish(published.length + 1));
        for (let left = pause; left > 0; left--) await Promise.resolve();
      }
      await Promise.all(published);
      await using subscription = topicIn(b).subscribe({ from: 'earliest' });
      for (let n = 0; n <= published.length; n++) expect(await next(subscription)).toBe(n);
    }),
    { numRuns: 60 },
  );
});

it('tells one subscriber of a group about a gap, also before its first message', async () => {
  const { world, a, b, forgetCount } = await groupWithGap();
  await forgetCount();
  const results: unknown[] = [];
  for (const process of [a, a, b, b])
    void next(topicIn(process).subscribe({ group: 'g', maxInFlight: 10 })).then((result) => results.push(result));
  await world.pass(2_000);
  expect(results.sort()).toEqual([2, 3, 'ERR_COMPACTED']);
  expect(await next(topicIn(b).subscribe({ group: 'new' }))).toBe(2);
});

it.each(['answer-lost', 'lost'] as const)('tells of a gap once if the commit that skips it is %s', async (fate) => {
  const { world, b, forgetCount } = await groupWithGap();
  await forgetCount();
  const subscription = topicIn(b).subscribe({ group: 'g' });
  await subscription.ready;
  await world.settle();
  b.fates.push(fate);
  const first = next(subscription);
  await world.pass(2_000);
  expect([await first, b.fates]).toEqual(['ERR_COMPACTED', []]);
  expect(await next(topicIn(b).subscribe({ group: 'g' }))).toBe(2);
});

it.each(['stored', 'given'])('only warns of a gap if the count is %s', async (source) => {
  const { b, forgetCount } = await groupWithGap();
  if (source === 'given') await forgetCount();
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const retention = source === 'given' ? { count: 2 } : undefined;
  const topic = createTopics(b.kv, { logger }).topic<number>('orders', { retention });
  expect(await next(topic.subscribe({ group: 'g' }))).toBe(2);
  expect(logger.warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('retention deleted'));
});

it.each([0, 10, 30])('skips nothing in a topic that was copied to a store with %i earlier writes', async (writes) => {
  const source = threeProcesses({ timesRecipes: true });
  const { world, a } = threeProcesses({ timesRecipes: true });
  await publish(source.world, source.a, 40, { count: 20 });
  await source.a.kv.delete(`${prefix}retention/count`);
  for (let n = 0; n < writes; n++) await a.kv.put('other', '');
  // The copy of the last trim's position has a revision of the source.
  for (const { key, value } of (await source.a.kv.range({ prefix })).entries) await a.kv.put(key, value);
  for (let expected = 20; expected < 24; expected++) {
    await using subscription = topicIn(a).subscribe({ group: 'g' });
    const message = (await subscription.next()).value as TopicMessage<number>;
    expect(message.data).toBe(expected);
    await message.ack();
    await world.settle();
  }
});
