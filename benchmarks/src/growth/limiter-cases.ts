import { createRateLimiter } from 'coterie';
import { atOnce, cycling, fill, inTurn, type GrowthCase } from './growth-case.js';

const limit = { name: 'api', rate: 1_000_000, perMs: 3_600_000, timeoutMs: 30_000 };

export const limiterCases: readonly GrowthCase[] = [
  {
    ...{ name: 'limiter-keys', operation: 'exact take', size: 500 },
    async prepare({ peer, size }) {
      const limiter = createRateLimiter(peer, limit);
      await fill(size, (n) => limiter.take(`key-${n}`));
      return cycling(size, (n) => limiter.take(`key-${n}`));
    },
  },
  {
    ...{ name: 'limiter-waiters', operation: 'exact take, all in one tick', size: 100 },
    prepare({ peer, size }) {
      const limiter = createRateLimiter(peer, limit);
      return () => atOnce(size, () => limiter.take('one'));
    },
  },
  {
    ...{ name: 'limiter-new-keys', operation: 'exact take, all in one tick', size: 500 },
    prepare({ peer, size }) {
      const limiter = createRateLimiter(peer, limit);
      let next = 0;
      return () => atOnce(size, () => limiter.take(`key-${next++}`));
    },
  },
  {
    ...{ name: 'limiter-processes', operation: 'exact take of one busy key', size: 3 },
    documented: 'docs/recipes/rate-limiter.md',
    async prepare({ clients, size }) {
      const limiters = (await clients(size)).map((client) => createRateLimiter(client, limit));
      return async () => 5 * (await atOnce(size, (n) => inTurn(5, () => limiters[n]!.take('one'))));
    },
  },
];
