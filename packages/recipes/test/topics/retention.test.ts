import { createKv } from '@coterie/kv';
import { expect, it, vi } from 'vitest';
import { createTopics, type TopicMessage, type TopicOptions, type TopicSubscription } from '../../src/index.js';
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
  const days = async (part: string) => {
    const key = (await world.keys()).find((each) => each.startsWith(prefix + part))!;
    return Math.round((await createKv(world.engine).ttl(key))! / dayMs);
  };
  expect([await days('groups/g/cursor'), await days('dead/g/messages/')]).toEqual([60, 30]);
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
