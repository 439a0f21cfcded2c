import { createCache } from 'coterie';
import { atOnce, cycling, fill, growthCase, inTurn, type GrowthCase } from './growth-case.js';

const documented = 'docs/recipes/cache.md';
const options = { name: 'users', load: (key: string): string => key, ttlMs: 600_000 };

const keyCases = (['get', 'invalidate'] as const).map((method): GrowthCase => ({
  name: `cache-${method}-keys`,
  operation: method,
  size: 500,
  ...(method === 'get' ? { documented } : {}),
  async prepare({ peer, size, own }) {
    const cache = own(createCache(peer, { ...options, l1: { max: size } }));
    await cache.ready();
    await fill(size, (n) => cache.get(`key-${n}`));
    return cycling(size, (n) => cache[method](`key-${n}`));
  },
}));

export const cacheCases: readonly GrowthCase[] = [
  ...keyCases,
  ...(['waiters', 'loads'] as const).map((dimension): GrowthCase => ({
    name: `cache-${dimension}`,
    operation: 'miss, all in one tick',
    size: 500,
    documented,
    prepare({ peer, size, own, untimed }) {
      const cache = own(createCache(peer, options));
      return async () => {
        await untimed(() => cache.clear());
        return atOnce(size, (n) => cache.get(dimension === 'waiters' ? 'one' : `key-${n}`));
      };
    },
  })),
  growthCase('cache-history', 'set with level 2', 500, async ({ peer, size, own }) => {
    const cache = own(createCache(peer, { ...options, l2: new Map<string, string>() }));
    await fill(size, (n) => cache.set(`old-${n}`, 'value'));
    return cycling(100, (n) => cache.set(`key-${n}`, 'value'));
  }),
  growthCase('cache-processes', 'invalidation in one process', 3, async ({ clients, size, own }) => {
    const caches = (await clients(size)).map((client) => own(createCache(client, options)));
    await atOnce(size, (n) => caches[n]!.ready());
    return async () => size * (await inTurn(50, (n) => caches[n % size]!.invalidate('one')));
  }),
];
