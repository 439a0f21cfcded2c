import { createLocks } from '@coterie/recipes';
import { expect, test, vi } from 'vitest';
import { failure, type Process, threeProcesses } from '../world.js';

const ttlMs = 10_000;
const mutexOf = ({ kv, clock }: Process) => createLocks(kv, { clock, ttlMs }).mutex('x', { onUnavailable: 'local' });

test('without the cluster, a lock excludes only callers in its process, and has the mode degraded', async () => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const first = mutexOf(a).acquire({ timeoutMs: 500 });
  const second = mutexOf(a).acquire({ timeoutMs: 5_000 });
  await world.pass(600);
  const lock = await first;
  expect([lock.mode, lock.held, lock.token, lock.remainingMs()]).toEqual(['degraded', true, 0, Infinity]);
  expect(await mutexOf(a).tryAcquire()).toBeUndefined();
  const late = failure(mutexOf(a).acquire({ timeoutMs: 500 }));
  await world.pass(600);
  expect((await late).code).toBe('ERR_TIMEOUT');
  expect(await lock.release()).toBe(true);
  expect([lock.held, lock.signal.aborted, await lock.release()]).toEqual([false, true, false]);
  expect(() => lock.assertHeld()).toThrow(/released/);
  await world.pass(5_000);
  expect((await second).mode).toBe('degraded');
});

test('writes through a degraded lock fail with ERR_DEGRADED', async () => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const taken = mutexOf(a).tryAcquire({ timeoutMs: 500 });
  await world.pass(600);
  const lock = (await taken)!;
  a.cut = false;
  for (const write of [
    lock.kv.put('k', 'v'),
    lock.kv.namespace('n/').delete('k'),
    lock.kv.add('n', 1),
    lock.kv.update('k', () => 'v'),
    lock.kv.txn({ success: [lock.kv.op.put('k', 'v')] }),
  ])
    expect(await failure(write)).toMatchObject({ code: 'ERR_DEGRADED', outcome: 'not-applied', retryable: false });
  expect(() => lock.cmp()).toThrow(/could not be reached/);
  expect(await a.kv.get('k')).toBeUndefined();
});

test('after the outage, a degraded lock still blocks its own process, but not other processes', async () => {
  const { world, a, b } = threeProcesses();
  a.cut = true;
  const taken = mutexOf(a).acquire();
  // Without a time of its own a call waits as long as a session lives.
  await world.pass(ttlMs - 200);
  expect(a.clock.timers.size).toBeGreaterThan(0);
  await world.pass(300);
  const lock = await taken;
  a.cut = false;
  const next = mutexOf(a).acquire();
  const other = await mutexOf(b).acquire();
  expect([lock.mode, lock.held, other.mode, other.held]).toEqual(['degraded', true, 'cluster', true]);
  await other.release();
  await lock.release();
  expect((await next).mode).toBe('cluster');
  await (await next).release();
  await world.settle();
  expect(await world.keys()).toEqual([]);
});

test('neither a contended lock nor a paused process causes a fallback', async () => {
  const { world, a, b } = threeProcesses();
  const held = await mutexOf(b).acquire();
  const busy = failure(mutexOf(a).acquire({ timeoutMs: 500 }));
  await world.pass(600);
  expect((await busy).code).toBe('ERR_TIMEOUT');
  await held.release();
  const stopped = mutexOf(a).acquire({ timeoutMs: 5_000 });
  a.blocked = true;
  a.cut = true;
  await world.pass(6_000);
  // It wakes up: timers come before the answer that was there all the time.
  a.clock.fire();
  a.cut = false;
  expect((await stopped).mode).toBe('cluster');
});

test('a waiter falls back to a local lock when the cluster becomes unreachable', async () => {
  const { world, a, b } = threeProcesses();
  await mutexOf(b).acquire();
  const waiting = mutexOf(a).acquire();
  await world.settle();
  a.cut = true;
  await world.pass(2.5 * ttlMs);
  expect((await waiting).mode).toBe('degraded');
});

test('closing the store signals the work under a degraded lock, and waits for it', async () => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const events: string[] = [];
  const work = mutexOf(a).run(
    async (lock) => {
      events.push(lock.mode);
      await new Promise((stop) => lock.signal.addEventListener('abort', stop));
      events.push(`${lock.held}`);
    },
    { timeoutMs: 500 },
  );
  await world.pass(600);
  await a.close();
  events.push('closed');
  await work.catch(() => undefined);
  expect(events).toEqual(['degraded', 'true', 'closed']);
  expect(a.clock.timers.size).toBe(0);
});

test('a call that spent most of its timeout waiting in its own process does not fall back', async () => {
  const { world, a } = threeProcesses();
  const first = await mutexOf(a).acquire();
  const second = mutexOf(a)
    .acquire({ timeoutMs: 2_000 })
    .catch((error: unknown) => error);
  await world.pass(1_500);
  a.cut = true;
  const released = first.release();
  await world.settle();
  await world.pass(600);
  a.cut = false;
  await released;
  expect(await second).toMatchObject({ code: 'ERR_TIMEOUT' });
});

test('in an outage, a caller falls back after a long wait behind a fallback lock', async () => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const first = mutexOf(a).acquire({ timeoutMs: 500 });
  const second = mutexOf(a).acquire({ timeoutMs: 2_000 });
  await world.pass(1_500);
  await (await first).release();
  await world.settle();
  await world.pass(600);
  expect((await second).mode).toBe('degraded');
});

test.each([
  ['the time for which a fallback lock was held', 500, false],
  ['silence before a write that was answered', 2_000, true],
])('%s does not count towards a fallback', async (_what, timeoutMs, writes) => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const first = mutexOf(a).acquire({ timeoutMs });
  await world.pass(timeoutMs + 100);
  if (writes) {
    a.cut = false;
    await a.kv.put('k', 'v');
    await world.settle();
    a.cut = true;
  }
  const second = mutexOf(a)
    .acquire({ timeoutMs: 3_000 })
    .catch((error: unknown) => error);
  await world.pass(2_500);
  await (await first).release();
  await world.settle();
  await world.pass(600);
  expect(await second).toMatchObject({ code: 'ERR_TIMEOUT' });
});

test('without onUnavailable, acquire times out in an outage', async () => {
  const { world, a } = threeProcesses();
  a.cut = true;
  const call = failure(createLocks(a.kv, { clock: a.clock, ttlMs }).mutex('x').acquire({ timeoutMs: 500 }));
  await world.pass(600);
  expect((await call).code).toBe('ERR_TIMEOUT');
  expect(() => createLocks(a.kv).mutex('x', { onUnavailable: 'maybe' as 'local' })).toThrow(/onUnavailable/);
});

test.each([
  ['acquire', 500, 'ERR_TIMEOUT'],
  ['tryAcquire', 500, 'ERR_TIMEOUT'],
  ['tryAcquire', undefined, undefined],
] as const)(
  '%s with timeout %s does not fall back while other writes are answered',
  async (method, timeoutMs, code) => {
    const { world, a, b } = threeProcesses();
    await mutexOf(b).acquire();
    const write = world.engine.write.bind(world.engine);
    let resume!: () => void;
    const backlog = new Promise<void>((resolve) => (resume = resolve));
    vi.spyOn(world.engine, 'write').mockImplementation(async (request, control) => {
      if (request.kind === 'txn') await backlog;
      return write(request, control);
    });
    const locks = createLocks(a.kv, { clock: a.clock, ttlMs });
    const burst = Array.from({ length: 130 }, (_, n) => locks.mutex(`row/${n}`).run(() => undefined));
    await world.settle();
    const mutex = mutexOf(a);
    const result = mutex[method]({ timeoutMs }).then(
      (lock) => lock?.mode,
      (error: unknown) => (error as { code: string }).code,
    );
    await a.kv.put('k', 'v');
    await world.pass(timeoutMs ?? 2.5 * ttlMs);
    resume();
    expect(await result).toBe(code);
    await Promise.all(burst);
  },
);

test('in an outage, calls that wait behind many others end at their own timeout', async () => {
  const { world, a } = threeProcesses();
  const locks = createLocks(a.kv, { clock: a.clock, ttlMs });
  await locks.mutex('warm').run(() => undefined);
  a.cut = true;
  const opts = { timeoutMs: 500 };
  const failed = Array.from({ length: 300 }, (_, n) => failure(locks.mutex(`row/${n}`).tryAcquire(opts)));
  const local = mutexOf(a).tryAcquire(opts);
  await world.pass(600);
  expect(new Set((await Promise.all(failed)).map(({ code }) => code))).toEqual(new Set(['ERR_TIMEOUT']));
  expect((await local)?.mode).toBe('degraded');
});
