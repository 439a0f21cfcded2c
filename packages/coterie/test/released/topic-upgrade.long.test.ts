import { expect, test } from 'vitest';
import type * as current from '../../src/index.js';
import { buildNames, cluster, startMember, useLastRelease, type BuildName } from './mixed-builds.js';

const { builds } = useLastRelease();
const retention = { count: 20_000, ms: 30 * 86_400_000 };
const upTo = (count: number): number[] => [...Array(count).keys()];

async function read(subscription: current.TopicSubscription<number>, count: number): Promise<number[]> {
  const received: number[] = [];
  for await (const message of subscription) {
    await message.ack();
    if (received.push(message.data) === count) break;
  }
  return received;
}

test.each(buildNames)(
  'no message is lost beside processes of the last release, on a %s member',
  async (member) => {
    const url = await startMember(builds[member]);

    /** A short-lived process, which trims when it closes. */
    async function run<T>(
      build: BuildName,
      topicOptions: current.TopicOptions,
      work: (topic: current.Topic<number>) => Promise<T>,
    ): Promise<T> {
      await using client = await builds[build].connect({ urls: [url], cluster });
      return await work(builds[build].createTopics(client).topic<number>('orders', topicOptions));
    }
    let published = 0;
    const publish = (count: number) => async (topic: current.Topic<number>) => {
      for (let left = count; left > 0; left -= 500)
        await Promise.all(upTo(Math.min(left, 500)).map(() => topic.publish(published++)));
    };

    // This release creates the group, and the last one starts from its cursor.
    await run('current', {}, (topic) => topic.subscribe({ group: 'g' }).ready);
    await run('current', { retention }, publish(10));
    await run('released', { retention }, publish(10_000));
    await run('current', {}, publish(10));
    await run('released', { retention }, publish(10));

    const grouped: number[] = [];
    for (const build of ['released', 'current', 'released', 'current'] as const)
      grouped.push(...(await run(build, {}, (topic) => read(topic.subscribe({ group: 'g' }), 10))));
    expect(grouped).toEqual(upTo(40));
    const replay = await run('released', {}, (topic) => read(topic.subscribe({ from: 'earliest' }), published));
    expect(replay).toEqual(upTo(published));
  },
  180_000,
);
