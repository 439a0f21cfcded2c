import type { Kv } from '@coterie/kv';
import { expect, it, vi } from 'vitest';
import { createRateLimiter, createRegistry, createTopics } from '../../src/index.js';
import { World } from '../world.js';

function scene() {
  const world = new World();
  const { kv, clock } = world.process('a');
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const limiter = (view: Kv = kv, name = 'api') => createRateLimiter(view, { name, rate: 1_000, clock, logger });
  const service = () => createRegistry(kv, { clock, logger }).service('billing');
  const topic = (view: Kv = kv, name = 'orders') => createTopics(view, { clock, logger }).topic(name);
  return { world, kv, warn: logger.warn, limiter, service, topic };
}

const together = (call: (n: number) => unknown) => Promise.all(Array.from({ length: 20 }, (_, n) => call(n)));

it('warns once when new limiters compete for a key', async () => {
  const { warn, limiter } = scene();
  await together(() => limiter().take('ann'));
  await together(() => limiter().take('bob'));
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringMatching(/createRateLimiter.*'api'/));
});

it('does not warn of limiters with their own key, name or namespace, in sequence, or of a few', async () => {
  const { kv, warn, limiter } = scene();
  await together((n) => limiter().take(`customer-${n}`));
  await together((n) => limiter(kv, `plan-${n}`).take('ann'));
  await together((n) => limiter(kv.namespace(`tenant-${n}/`)).take('ann'));
  for (let n = 0; n < 20; n++) await limiter().take('ann');
  const kept = [limiter(), limiter(), limiter()];
  await together((n) => kept[n % kept.length]!.take('bob'));
  expect(warn).not.toHaveBeenCalled();
});

it('warns once per store when many publishers are about to trim the same topic', async () => {
  const { world, kv, warn, topic } = scene();
  for (let n = 0; n < 100; n++) {
    await topic(kv, n % 2 === 0 ? 'orders' : 'refunds').publish(n);
    await world.pass(100);
  }
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringContaining('createTopics()'));
});

it('does not warn of publishers with their own topic or namespace, of rare ones, or of a few', async () => {
  const { world, kv, warn, topic } = scene();
  await together((n) => topic(kv, `customer-${n}`).publish(n));
  await together((n) => topic(kv.namespace(`tenant-${n}/`)).publish(n));
  const kept = [topic(), topic(), topic()];
  for (let seconds = 0; seconds < 60; seconds++) {
    await topic().publish(seconds);
    await together((n) => kept[n % kept.length]!.publish(n));
    await world.pass(1_000);
  }
  expect(warn).not.toHaveBeenCalled();
});

it('warns of many handles only if they stay open', async () => {
  const { warn, service } = scene();
  service();
  for (let n = 0; n < 1_000; n++) await service().close();
  expect(warn).not.toHaveBeenCalled();
  for (let n = 0; n < 1_000; n++) service();
  expect(warn).toHaveBeenCalledExactlyOnceWith(expect.anything(), expect.stringMatching(/service\(\).*'billing'/));
});
