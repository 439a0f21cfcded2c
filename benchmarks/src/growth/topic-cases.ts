import { createTopics, type Kv, type TopicSubscription } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, type GrowthCase, type Round, type Scene } from './growth-case.js';

const documented = 'docs/recipes/topics.md';

/** Takes the next message, and acknowledges it. */
export async function receive(subscription: TopicSubscription<unknown>): Promise<void> {
  const next = await subscription.next();
  if (next.done !== true) await next.value.ack();
}

/** A round in which one group drains a backlog, with a worker on each of the handles. */
async function draining({ peer, untimed, own }: Scene, handles: readonly Kv[], messages: number): Promise<Round> {
  const topic = createTopics(peer).topic('jobs');
  const workers = handles.map((kv) => own(createTopics(kv).topic('jobs').subscribe({ group: 'g', maxInFlight: 100 })));
  await Promise.all(workers.map(({ ready }) => ready));
  return async () => {
    await untimed(() => fill(messages, (n) => topic.publish(n)));
    let left = messages;
    await atOnce(workers.length, async (n) => {
      while (left-- > 0) await receive(workers[n]!);
    });
    return messages;
  };
}

export const topicCases: readonly GrowthCase[] = [
  growthCase('topic-history', 'publish', 500, async ({ peer, size }) => {
    const topic = createTopics(peer).topic('events', { retention: { count: size } });
    await fill(size, (n) => topic.publish(n));
    return cycling(size, (n) => topic.publish(n));
  }),
  growthCase('group-backlog', 'receive and acknowledge', 50, ({ peer, size, untimed, own }) => {
    const topic = createTopics(peer).topic('jobs');
    const subscription = own(topic.subscribe({ group: 'workers', from: 'earliest' }));
    return async () => {
      await untimed(() => fill(size, (n) => topic.publish(n)));
      return inTurn(size, () => receive(subscription));
    };
  }),
  growthCase('group-workers', 'receive and acknowledge', 10, (scene) =>
    draining(scene, Array<Kv>(scene.size).fill(scene.peer), 500),
  ),
  {
    name: 'group-processes',
    operation: 'receive and acknowledge',
    size: 2,
    documented,
    async prepare(scene) {
      const clients = await scene.clients(scene.size);
      return draining(scene, [...clients, ...clients, ...clients, ...clients], 200);
    },
  },
  growthCase('topic-subscribers', 'deliver to one subscriber', 10, async ({ peer, size, own }) => {
    const topic = createTopics(peer).topic('events');
    const subscribers = Array.from({ length: size }, () => own(topic.subscribe()));
    await Promise.all(subscribers.map(({ ready }) => ready));
    return async () => {
      const messages = await fill(100, (n) => topic.publish(n));
      return messages * (await atOnce(size, (n) => inTurn(messages, () => receive(subscribers[n]!))));
    };
  }),
  growthCase('topic-backlog', 'receive a retained message', 500, async ({ peer, size }) => {
    const topic = createTopics(peer).topic('events');
    await fill(size, (n) => topic.publish(n));
    return async () => {
      await using subscription = topic.subscribe({ from: 'earliest' });
      return await inTurn(size, () => receive(subscription));
    };
  }),
  {
    name: 'topic-subscribe',
    operation: 'subscribe to retained messages',
    size: 500,
    documented,
    async prepare({ peer, size }) {
      const topic = createTopics(peer).topic('events');
      await fill(size, (n) => topic.publish(n));
      return async () => {
        await using subscription = topic.subscribe({ from: 'earliest' });
        return await inTurn(1, () => receive(subscription));
      };
    },
  },
];
