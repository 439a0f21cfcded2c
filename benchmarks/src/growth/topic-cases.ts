import { createTopics } from 'coterie';
import { cycling, fill, inTurn, type GrowthCase } from './growth-case.js';

export const topicCases: readonly GrowthCase[] = [
  {
    ...{ name: 'topic-history', operation: 'publish', size: 500 },
    async prepare({ peer, size }) {
      const topic = createTopics(peer).topic('events', { retention: { count: size } });
      await fill(size, (n) => topic.publish(n));
      return cycling(size, (n) => topic.publish(n));
    },
  },
  {
    ...{ name: 'group-backlog', operation: 'receive and acknowledge', size: 50 },
    prepare({ peer, size, untimed, own }) {
      const topic = createTopics(peer).topic('jobs');
      const subscription = own(topic.subscribe({ group: 'workers', from: 'earliest' }));
      return async () => {
        await untimed(() => fill(size, (n) => topic.publish(n)));
        return inTurn(size, async () => {
          const next = await subscription.next();
          if (next.done !== true) await next.value.ack();
        });
      };
    },
  },
];
