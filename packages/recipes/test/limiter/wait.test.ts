import { expect, it } from 'vitest';
import { createRateLimiter, type RateLimiterOptions } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

const limiterIn = ({ kv, clock }: Process, opts: Partial<RateLimiterOptions> = {}) =>
  createRateLimiter(kv, { name: 'api', rate: 10, burst: 5, clock, ...opts });

it('grants the burst at once, in a commit per cost, and the rest in call order at the rate', async () => {
  const { world, a } = threeProcesses();
  const [limiter, granted] = [limiterIn(a), [] as number[][]];
  for (const [at, cost] of [1, 1, 3, 5, 1, 2].entries())
    void limiter.wait('k', cost).then(() => granted.push([at, a.clock.ms - 1_000]));
  await world.settle();
  expect([granted.length, a.writes]).toEqual([3, 2]);
  await world.pass(1_000, 10);
  expect(granted).toEqual([0, 0, 0, 500, 600, 800].map((ms, at) => [at, ms]));
  expect(a.clock.timers.size).toBe(0);
});

it('shares the limit between processes, and keeps up with a high rate', async () => {
  const { world, a, b } = threeProcesses();
  let granted = 0;
  for (const limiter of [a, b].map((each) => limiterIn(each, { rate: 1_000, burst: 100 })))
    for (let n = 0; n < 1_000; n++) void limiter.wait('k').then(() => granted++);
  await world.pass(1_000);
  expect([granted > 900, granted <= 1_100, a.writes + b.writes < 200]).toEqual([true, true, true]);
});

it('lets the next caller go when the first gives up, and ends when the store closes', async () => {
  const { world, a } = threeProcesses();
  const [limiter, abort] = [limiterIn(a, { rate: 1, perMs: 60_000 }), new AbortController()];
  await limiter.take('k', 4);
  const gaveUp = [limiter.wait('k', 5, { signal: abort.signal }), limiter.wait('k', 5, { timeoutMs: 100 })].map(
    failure,
  );
  const next = limiter.wait('k');
  const last = failure(limiter.wait('k'));
  await world.pass(50);
  abort.abort();
  await world.pass(100);
  expect((await Promise.all(gaveUp)).map(({ code }) => code)).toEqual(['ERR_ABORTED', 'ERR_TIMEOUT']);
  expect(await next).toMatchObject({ ok: true, remaining: 0 });
  await a.close();
  await world.settle();
  expect([(await last).code, (await failure(limiter.wait('k'))).code]).toEqual(['ERR_CLOSED', 'ERR_CLOSED']);
  expect(a.clock.timers.size).toBe(0);
});

it('waits through an outage, and checks its arguments', async () => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a, { timeoutMs: 200 });
  let isGranted = false;
  a.cut = true;
  void limiter.wait('k').then(() => (isGranted = true));
  await world.pass(2_000);
  expect(isGranted).toBe(false);
  a.cut = false;
  await world.pass(2_000);
  expect(isGranted).toBe(true);
  for (const call of [limiter.wait(''), limiter.wait('k', 6), limiter.wait('k', 1, { timeout: 1 } as never)])
    expect((await failure(call)).code).toBe('ERR_INVALID_ARGUMENT');
});
