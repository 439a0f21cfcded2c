import { createCache } from 'coterie';
import { cycling, fill, type GrowthCase } from './growth-case.js';

export const cacheCases: readonly GrowthCase[] = (['get', 'invalidate'] as const).map((method) => ({
  ...{ name: `cache-${method}-keys`, operation: method, size: 500 },
  async prepare({ peer, size, own }) {
    const cache = own(createCache(peer, { name: 'users', load: (key) => key, ttlMs: 600_000, l1: { max: size } }));
    await cache.ready();
    await fill(size, (n) => cache.get(`key-${n}`));
    return cycling(size, (n) => cache[method](`key-${n}`));
  },
}));
