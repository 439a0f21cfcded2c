import { CoterieError } from '@coterie/errors';
import { createKv, type KvEngine } from '@coterie/kv';
import { expect, it, vi } from 'vitest';
import { createRateLimiter, type RateLimiter, type RateLimiterOptions, type TakeResult } from '../../src/index.js';
import { failure, threeProcesses, type Process } from '../world.js';

const limiterIn = ({ kv, clock }: Process, opts: Partial<RateLimiterOptions> = {}) =>
  createRateLimiter(kv, { name: 'api', rate: 10, perMs: 1_000, burst: 5, clock, ...opts });

async function granted(limiters: readonly RateLimiter[], each: number): Promise<number> {
  const takes = limiters.flatMap((limiter) => Array.from({ length: each }, () => limiter.take('k')));
  return (await Promise.all(takes)).filter(({ ok }) => ok).length;
}

it('grants the burst, then one permit per interval, separately for each key', async () => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a);
  for (const remaining of [4, 3, 2, 1, 0])
    expect(await limiter.take('k')).toEqual({ ok: true, remaining, retryAfterMs: 0 });
  const { writes } = a;
  expect(await limiter.take('k', 2)).toEqual({ ok: false, remaining: 0, retryAfterMs: 200 });
  expect(a.writes).toBe(writes);
  expect((await limiter.take('other', 5)).ok).toBe(true);
  await world.pass(200);
  expect([(await limiter.take('k', 2)).ok, (await limiter.take('k')).ok]).toEqual([true, false]);
});

it('serves a hot key in a few commits, without conflicts', async () => {
  const { a, b, c } = threeProcesses();
  const limiters = [a, b, c].map((process) => limiterIn(process, { burst: 2_500 }));
  expect(await granted(limiters, 1_000)).toBe(2_500);
  expect(a.writes + b.writes + c.writes).toBeLessThan(12);
});

it('credits the refill to a process that has never seen the key', async () => {
  const { world, a, b } = threeProcesses();
  await limiterIn(a, { burst: 100 }).take('k', 100);
  await world.pass(3_000);
  expect(await limiterIn(b, { burst: 100 }).take('k')).toMatchObject({ ok: true, remaining: 29 });
});

it.each([
  [1, 1_000, 1],
  [1, 50, 1],
  [1, 400, 3],
])('answers like a single process at %i per %i ms with a burst of %i', async (rate, perMs, burst) => {
  const { world, a, b, c } = threeProcesses();
  const limiters = [a, b, c].map((process) => limiterIn(process, { rate, perMs, burst }));
  const alone = limiterIn(a, { name: 'alone', rate, perMs, burst });
  for (let step = 0; step < 30; step++) {
    const { ok, retryAfterMs } = await limiters[(step * step + (step >> 2)) % 3]!.take('k');
    expect(await alone.take('k'), `step ${step}`).toMatchObject({ ok, retryAfterMs });
    await world.pass(50 * Math.round((perMs / 50) * [0.25, 0.5, 0.3, 0.4, 0.1, 0, 0.6][step % 7]!));
  }
});

it('counts the takes of others when it denies a cost above 1, without a read for each denial', async () => {
  const { world, a, b } = threeProcesses();
  const [here, there] = [limiterIn(a, { burst: 100 }), limiterIn(b, { burst: 100 })];
  await here.take('k', 82);
  await there.take('k', 10);
  expect(await here.take('k', 20)).toEqual({ ok: false, remaining: 8, retryAfterMs: 1_200 });
  const get = vi.spyOn(world.engine, 'get');
  for (let takes = 0; takes < 50; takes++) await here.take('k', 20);
  expect(get).not.toHaveBeenCalled();
  await there.take('k', 8);
  await world.pass(100);
  expect(await here.take('k', 20)).toEqual({ ok: false, remaining: 1, retryAfterMs: 1_900 });
  expect(get).toHaveBeenCalled();
});

it('credits the refill when its replica lags behind', async () => {
  const { world, a, b } = threeProcesses();
  const { engine } = world;
  const lagging = createKv({
    write: engine.write.bind(engine),
    get: (request, control) =>
      engine.get(request.consistency === 'serializable' ? { ...request, key: 'none' } : request, control),
  } as KvEngine);
  await limiterIn(a, { burst: 100 }).take('k', 100);
  await world.pass(3_000);
  const limiter = createRateLimiter(lagging, { name: 'api', rate: 10, burst: 100, clock: b.clock });
  expect(await limiter.take('k')).toMatchObject({ ok: true, remaining: 29 });
});

it('works through a flood of distinct keys that takes longer than timeoutMs', async () => {
  const { world, a } = threeProcesses();
  const { engine } = world;
  // The cluster commits 550 writes per step, and is never unavailable.
  const queued: (() => void)[] = [];
  const busy = createKv({
    get: engine.get.bind(engine),
    write: async (request, control) => {
      const sentMs = a.clock.ms;
      await new Promise<void>((resolve) => queued.push(resolve));
      if (a.clock.ms - sentMs >= control.timeoutMs!) throw new CoterieError('ERR_TIMEOUT', { message: 'no answer' });
      return engine.write(request, control);
    },
  } as KvEngine);
  const limiter = createRateLimiter(busy, { name: 'api', rate: 1, perMs: 60_000, timeoutMs: 100, clock: a.clock });
  const results: TakeResult[] = [];
  for (let key = 0; key < 600; key++) void limiter.take(`${key}`).then((result) => results.push(result));
  await world.settle();
  while (results.length < 600) {
    await world.pass(50);
    for (const resolve of queued.splice(0, 550)) resolve();
    await world.settle();
  }
  expect(results.filter(({ ok }) => !ok)).toHaveLength(0);
});

/** A limiter whose reads and writes take `delayMs`, and whose writes then end with `refusal` if that is given. */
function distant(delayMs: number, opts: Partial<RateLimiterOptions>, refusal?: CoterieError) {
  const { world, a } = threeProcesses();
  const { engine } = world;
  const delay = () =>
    new Promise<void>((resolve) => {
      const timer = a.clock.setInterval(() => {
        a.clock.clearInterval(timer);
        resolve();
      }, delayMs);
    });
  const kv = createKv({
    get: async (request, control) => {
      if (refusal === undefined) await delay();
      return engine.get(request, control);
    },
    write: async (request, control) => {
      await delay();
      if (refusal !== undefined) throw refusal;
      return engine.write(request, control);
    },
  } as KvEngine);
  return { world, limiter: createRateLimiter(kv, { name: 'api', rate: 10, clock: a.clock, ...opts }) };
}

it('serves a steady caller at a burst of 1, although reads and commits take time', async () => {
  const { world, limiter } = distant(100, { rate: 2, burst: 1 });
  const takes: Promise<TakeResult>[] = [];
  for (const pauseMs of [550, 550, 550, 450, 550]) {
    takes.push(limiter.take('k'));
    await world.settle();
    await world.pass(pauseMs);
  }
  expect((await Promise.all(takes)).map(({ ok }) => ok)).toEqual([true, true, true, true, false]);
});

it('reports no more remaining permits than the burst allows after a slow commit', async () => {
  const { world, limiter } = distant(100, { rate: 100, burst: 2 });
  const takes = Promise.all([limiter.take('k'), limiter.take('k')]);
  await world.settle();
  await world.pass(200);
  expect((await takes).map(({ remaining }) => remaining)).toEqual([1, 1]);
});

it('answers a whole flood after one timeout behind a full write queue', async () => {
  const { world, limiter } = distant(200, { timeoutMs: 200 }, new CoterieError('ERR_OVERLOADED', { message: 'full' }));
  const results: TakeResult[] = [];
  for (let key = 0; key < 600; key++) void limiter.take(`${key}`).then((result) => results.push(result));
  await world.settle();
  await world.pass(200);
  expect(results.filter(({ degraded }) => degraded)).toHaveLength(600);
});

it('answers a whole flood after one timeout without a quorum', async () => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a, { timeoutMs: 200 });
  a.cut = true;
  const takes = Promise.all(Array.from({ length: 600 }, (_, key) => limiter.take(`${key}`)));
  await world.settle();
  await world.pass(200);
  expect((await takes).filter(({ degraded }) => degraded)).toHaveLength(600);
});

it.each([
  ['exact', {}, 0],
  ['leased', { mode: 'leased', blockSize: 4 }, 3 * 4],
] as const)('keeps every window within the limit in %s mode, whatever the clocks show', async (_mode, opts, slack) => {
  const { world, a, b, c } = threeProcesses();
  b.clock.wallMs += 3_600_000;
  c.clock.ms += 3_600_000;
  const limiters = [a, b, c].map((process) => limiterIn(process, { rate: 40, burst: 20, ...opts }));
  const steps: number[] = [];
  for (let step = 0; step < 200; step++) {
    const isIdle = step % 100 >= 85;
    steps.push(isIdle ? 0 : await granted([limiters[(step * step + (step >> 3)) % 3]!], 1 + ((step * 7) % 9)));
    await world.pass(50);
  }
  const sum = (counts: readonly number[]) => counts.reduce((total, count) => total + count, 0);
  let excess = -Infinity;
  for (let from = 0; from < steps.length; from++)
    for (let to = from; to < steps.length; to++)
      excess = Math.max(excess, sum(steps.slice(from, to + 1)) - 2 * (to - from));
  expect(excess).toBeLessThanOrEqual(20 + slack);
  expect(sum(steps)).toBeGreaterThan(0.9 * 2 * 170);
});

it('spends leased blocks from memory, and wastes nothing on a slow key', async () => {
  const { world, a } = threeProcesses();
  const busy = limiterIn(a, { mode: 'leased', burst: 10_000, blockSize: 500 });
  for (let i = 0; i < 5_000; i++) await busy.take('busy');
  expect(a.writes).toBeLessThan(25);
  const slow = limiterIn(a, { name: 'slow', mode: 'leased', rate: 1, perMs: 3_600_000, burst: 8, blockSize: 8 });
  for (let i = 0; i < 8; i++) {
    expect((await slow.take('k')).ok).toBe(true);
    await world.pass(300);
  }
});

it('grows leased blocks when a commit takes longer than leaseMs', async () => {
  const { world, a, b } = threeProcesses();
  const opts = { mode: 'leased', burst: 10_000, blockSize: 500, leaseMs: 50 } as const;
  const limiter = limiterIn(a, opts);
  await granted([limiter], 100);
  a.cut = true;
  const slow = limiter.take('k');
  await world.settle();
  await limiterIn(b, opts).take('k');
  await world.pass(100);
  a.cut = false;
  await slow;
  const { writes } = a;
  expect([await granted([limiter], 199), a.writes]).toEqual([199, writes]);
});

it.each([
  ['deny', 0],
  ['allow', 10],
  ['local', 2],
] as const)("follows onUnavailable: '%s' without a quorum, and recovers", async (onUnavailable, expected) => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a, { onUnavailable, burst: 6, timeoutMs: 200 });
  a.cut = true;
  const waiting = granted([limiter], 10);
  await world.settle();
  await world.pass(200);
  expect(await waiting).toBe(expected);
  expect((await limiter.take('other')).degraded).toBe(true);
  a.cut = false;
  await world.pass(1_100);
  expect(await limiter.take('k')).toEqual({ ok: true, remaining: 5, retryAfterMs: 0 });
});

it('grants a cost above the local share of the burst at the local rate', async () => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a, { onUnavailable: 'local', localShare: 0.5, burst: 6, timeoutMs: 200 });
  a.cut = true;
  const first = limiter.take('k', 5);
  await world.settle();
  await world.pass(200);
  expect(await first).toMatchObject({ ok: true, degraded: true });
  expect(await limiter.take('k', 5)).toMatchObject({ ok: false, retryAfterMs: 1_000 });
  await world.pass(1_000);
  expect(await limiter.take('k', 5)).toMatchObject({ ok: true, degraded: true });
  a.cut = false;
});

it('accepts keys of any shape, and leaves nothing behind', async () => {
  const { world, a } = threeProcesses();
  const limiter = limiterIn(a);
  for (const key of ['__proto__', 'a/b', '\ud800', '\ud801', 'x'.repeat(50_000), 'x'.repeat(50_001)])
    expect((await limiter.take(key, 5)).ok).toBe(true);
  await world.pass(1_600);
  expect([await world.keys(), a.clock.timers.size]).toEqual([[], 0]);
});

it('stores a hashed key where release 0.9.0 has stored it', async () => {
  const { world, a } = threeProcesses();
  await limiterIn(a).take('#ü');
  expect(await world.keys()).toEqual(['~recipes/limiter/api/keys/#Z8PJCFB_-wZYHuK4WaIN77F0QKBQjmM8kSVC6Na9tUE']);
});

it('refuses bad input and a closed store', async () => {
  const { world, a } = threeProcesses();
  const numbers = [{ rate: 0 }, { rate: '5' }, { perMs: NaN }, { burst: 0.5 }, { blockSize: 2 }];
  for (const bad of [...numbers, { name: 7 }, { mode: 'fast' }, { onUnavailable: 'open' }, { window: 1 }])
    expect(() => limiterIn(a, bad as never)).toThrow(expect.objectContaining({ code: 'ERR_INVALID_ARGUMENT' }));
  const limiter = limiterIn(a, { onUnavailable: 'allow' });
  const takes = [limiter.take(undefined as never), limiter.take(''), limiter.take('k', 6), limiter.take('k', -1)];
  for (const error of await Promise.all(takes.map(failure))) expect(error.code).toBe('ERR_INVALID_ARGUMENT');
  expect(await world.keys()).toEqual([]);
  await a.close();
  expect((await failure(limiter.take('k'))).code).toBe('ERR_CLOSED');
});
