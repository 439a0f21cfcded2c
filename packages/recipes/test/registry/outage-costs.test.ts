import { resilience } from '@coterie/recipes';
import { afterEach, expect, test, vi } from 'vitest';
import { ServiceView } from '../../src/registry/service-view.js';
import { failure } from '../world.js';
import { picked, register, registryOf, setUp } from './scene.js';

afterEach(() => void vi.restoreAllMocks());

test('a failed pick reads no other instance while half are ejected, and ejection resumes later', async () => {
  const { world, a, service } = await setUp();
  for (let n = 0; n < 20; n++) await register(a, `i${n}`);
  await world.settle();
  const fail = (times: number) => {
    for (let n = 0; n < times; n++) service.pick().done({ ok: false });
  };
  fail(500);
  const lookups = vi.spyOn(ServiceView.prototype, 'incarnationOf');
  fail(100);
  expect(lookups.mock.calls.length).toBeLessThanOrEqual(100);
  for (let n = 0; n < 11; n++) await world.pass(1_000);
  expect(picked(service, 1_000)).toHaveLength(20);
  fail(500);
  expect(picked(service, 1_000)).toHaveLength(10);
});

test('a call does not go through the open breakers, and notices a new process behind one', async () => {
  const { world, a, b, c } = await setUp();
  for (let n = 0; n < 20; n++) await register(a, `i${n}`);
  const breaker = { ...resilience.once.breaker, callsPerSecond: 0 };
  const service = registryOf(c).service('pay', { resilience: { ...resilience.once, breaker } });
  await service.ready();
  for (let n = 0; n < 19; n++) await failure(service.call(() => Promise.reject(new Error('down'))));
  const call = () => service.call(({ id }) => id);
  const left = await call();
  const [lookups, texts] = [vi.spyOn(ServiceView.prototype, 'incarnationOf'), vi.spyOn(JSON, 'stringify')];
  for (let n = 0; n < 10; n++) expect(await call()).toBe(left);
  expect(lookups.mock.calls.length).toBeLessThanOrEqual(20);
  expect(texts.mock.calls.filter(([value]) => Array.isArray(value))).toEqual([]);
  const restarted = left === 'i0' ? 'i1' : 'i0';
  await register(b, restarted);
  await world.settle();
  const called = new Set<string>();
  for (let n = 0; n < 100; n++) called.add(await call());
  expect(called).toEqual(new Set([left, restarted]));
});
