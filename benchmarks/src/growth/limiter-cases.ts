import { createRateLimiter } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, type GrowthCase } from './growth-case.js';

const limit = { name: 'api', rate: 1_000_000, perMs: 3_600_000, timeoutMs: 30_000 };

export const limiterCases: readonly GrowthCase[] = [
  growthCase('limiter-keys', 'exact take', 500, async ({ peer, size }) => {
    const limiter = createRateLimiter(peer, limit);
    await fill(size, (n) => limiter.take(`key-${n}`));
    return cycling(size, (n) => limiter.take(`key-${n}`));
  }),
  growthCase('limiter-waiters', 'exact take, all in one tick', 100, ({ peer, size }) => {
    const limiter = createRateLimiter(peer, limit);
    return () => atOnce(size, () => limiter.take('one'));
  }),
  growthCase('limiter-waits', 'wait, all in one tick and beyond the burst', 100, ({ peer, size }) => {
    const limiter = createRateLimiter(peer, { ...limit, rate: 2_000, perMs: 1_000, burst: 20 });
    return () => atOnce(size, () => limiter.wait('one'));
  }),
  growthCase('limiter-new-keys', 'exact take, all in one tick', 500, ({ peer, size }) => {
    const limiter = createRateLimiter(peer, limit);
    let next = 0;
    return () => atOnce(size, () => limiter.take(`key-${next++}`));
  }),
  {
    name: 'limiter-processes',
    operation: 'exact take of one busy key',
    size: 3,
    documented: 'docs/recipes/rate-limiter.md',
    async prepare({ clients, size }) {
      const limiters = (await clients(size)).map((client) => createRateLimiter(client, limit));
      return async () => 5 * (await atOnce(size, (n) => inTurn(5, () => limiters[n]!.take('one'))));
    },
  },
];
