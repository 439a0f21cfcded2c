import { setTimeout as pause } from 'node:timers/promises';
import { createRegistry, resilience } from '@coterie/recipes';
import { expect, test } from 'vitest';
import { failure, World } from '../world.js';
import { payment, register, setUp } from './scene.js';

// On the real clock, because it is the timers of Node.js that overflow.
test.each([30 * 86_400_000, Infinity])('a duration of %d ms does not end early', async (ms) => {
  const registry = createRegistry(new World().process('a').kv);
  const service = registry.service('pay', {
    resilience: { ...resilience.standard, attemptTimeoutMs: ms, pauseMs: [ms, ms] },
  });
  await service.ready({ timeoutMs: ms });
  let [probes, attempts] = [0, 0];
  const slowProbe = () => (probes++, pause(10));
  const checks = [
    { type: 'fn', fn: slowProbe, intervalMs: ms, timeoutMs: ms } as const,
    { type: 'ttl', ttlMs: ms } as const,
  ];
  const staying = await registry.register(payment('a', { checks, slowStartMs: ms }), { timeoutMs: ms });
  const leaving = await registry.register(payment('b', { name: 'other' }));
  await expect.poll(() => service.instances[0]?.status, { interval: 5, timeout: 30_000 }).toBe('passing');
  const caller = new AbortController();
  const opts = { signal: caller.signal, timeoutMs: ms };
  const waits = [
    service.call(() => new Promise(() => undefined), opts),
    service.call(() => (attempts++, Promise.reject(new Error('down'))), { ...opts, idempotent: true }),
    leaving.drain({ ...opts, graceMs: ms }),
  ].map(failure);
  await expect.poll(() => attempts, { interval: 5, timeout: 30_000 }).toBeGreaterThan(0);
  await pause(40);
  expect([probes, attempts, staying.status, service.pick().instance.weight]).toEqual([1, 1, 'passing', 0.1]);
  caller.abort();
  for (const error of await Promise.all(waits)) expect(error.code).toBe('ERR_ABORTED');
  await Promise.all([staying.close(), leaving.close(), service.close()]);
});

test('a drain that is aborted in its grace period leaves no timer behind', async () => {
  const { world, a } = await setUp();
  const registration = await register(a, 'a');
  const timers = a.clock.timers.size;
  const caller = new AbortController();
  const draining = failure(registration.drain({ graceMs: Infinity, signal: caller.signal }));
  await world.settle();
  caller.abort();
  expect([(await draining).code, a.clock.timers.size]).toEqual(['ERR_ABORTED', timers]);
});
