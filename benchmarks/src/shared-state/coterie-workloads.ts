import { createCache, createRateLimiter, createTopics, openPeer, type RateLimiter } from 'coterie';
import type { StoreOptions } from '../groups/deployed-process.js';
import { keys, limit, retained, value, type Workloads } from './cases.js';

/** Opens a member, and runs the cases in its process. */
export async function coterieWorkloads({ member, peers }: StoreOptions): Promise<Workloads> {
  const { name, port, dataDir } = member!;
  const peer = await openPeer({ name, dataDir, listen: { port, host: '127.0.0.1' }, cluster: { id: 'bench', peers } });
  await peer.ready();
  const cache = createCache(peer, { name: 'users', load: () => value, ttlMs: 3_600_000 });
  // On a busy machine, a slow commit must not count as an outage.
  const options = { ...limit, timeoutMs: 30_000 };
  const exact = createRateLimiter(peer, { name: 'exact', ...options });
  const leased = createRateLimiter(peer, { name: 'leased', ...options, mode: 'leased', blockSize: 10_000 });
  const topics = createTopics(peer);
  const [events, jobs] = ['events', 'jobs'].map((topic) => topics.topic(topic, { retention: { count: retained } }));
  const subscriptions: { close(): Promise<void> }[] = [];
  let cached: Promise<unknown> | undefined;
  const take = async (limiter: RateLimiter, key: string): Promise<void> => {
    const result = await limiter.take(key);
    if (!result.ok) throw new Error(`a take was denied: ${JSON.stringify(result)}`);
  };
  return {
    clients: {
      async hit() {
        // Only once, or the preparation would warm the code of a hit.
        await (cached ??= cache.ready().then(() => Promise.all(keys.map((key) => cache.get(key)))));
        return (n) => cache.get(keys[n % keys.length]!);
      },
      set: () => (n) => cache.set(keys[n % keys.length]!, value),
      exact: () => (n) => take(exact, keys[n % keys.length]!),
      hot: () => () => take(exact, 'hot'),
      leased: () => () => take(leased, 'hot'),
      publish: () => () => events!.publish(value),
      async group() {
        const subscription = jobs!.subscribe({ group: 'workers' });
        subscriptions.push(subscription);
        await subscription.ready;
        return async () => {
          await jobs!.publish(value);
          const next = await subscription.next();
          if (next.done !== true) await next.value.ack();
        };
      },
    },
    async close() {
      await Promise.all(subscriptions.map((subscription) => subscription.close()));
      await peer.close();
    },
  };
}
