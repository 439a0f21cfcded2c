import { expect, it } from 'vitest';
import { createCache } from '../../src/index.js';
import { threeProcesses } from '../world.js';

const limits = [{}, { timeoutMs: 5_000 }];
const mixes = limits.flatMap((first) => limits.flatMap((second) => limits.map((third) => [first, second, third])));

it.each(mixes)('three cache writes with the options %j, %j and %j keep their order', async (...options) => {
  const { world, a } = threeProcesses();
  const cache = createCache<number>(a.kv, { name: 'prices' });
  await cache.ready();
  await world.settle();
  await Promise.all(options.map((opts, n) => cache.set('key', n, opts)));
  await world.settle();
  expect(await cache.get('key')).toBe(2);
});

it.each(mixes)('writes with the options %j, %j and %j leave no earlier value in a new cache', async (...options) => {
  const { world, a } = threeProcesses();
  const cache = createCache<number>(a.kv, { name: 'prices' });
  await Promise.all(options.map((opts, n) => cache.set('key', n, opts)));
  await world.settle();
  expect([2, undefined]).toContain(await cache.get('key'));
});
