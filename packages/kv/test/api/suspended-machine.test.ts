import { createKv, type KvClock } from '@coterie/kv';
import { ModelEngine } from '@coterie/mvcc/testing';
import { describe, expect, test } from 'vitest';

/** A process on a suspended machine: the wall clock advances, the monotonic clock does not, and no timer fires. */
function setUp() {
  let ms = 1000;
  let wallMs = 5_000_000;
  const timers = new Set<() => void>();
  const clock: KvClock = {
    now: () => ms,
    wallNow: () => wallMs,
    setInterval: (fn) => {
      timers.add(fn);
      return fn;
    },
    clearInterval: (handle) => void timers.delete(handle as () => void),
  };
  return {
    kv: createKv(new ModelEngine(), { clock }),
    sleep: (forMs: number) => void (wallMs += forMs),
    run: (forMs: number) => {
      ms += forMs;
      wallMs += forMs;
    },
    tick: () => [...timers].forEach((fn) => fn()),
  };
}

describe('a lease on a suspended machine', () => {
  test('is reported as lost as soon as the machine resumes from a suspension as long as its TTL', async () => {
    const { kv, sleep } = setUp();
    const lease = await kv.lease({ ttlMs: 10_000 });
    sleep(8_000);
    expect(lease.held).toBe(true);
    expect(lease.remainingMs()).toBe(1_000);
    sleep(2_000);
    expect([lease.held, lease.signal.aborted, lease.remainingMs()]).toEqual([false, true, 0]);
  });

  test('aborts its signal at the first timer tick after a long suspension, even if held is never read', async () => {
    const { kv, sleep, tick } = setUp();
    const lease = await kv.lease({ ttlMs: 10_000 });
    sleep(10_000);
    tick();
    expect(lease.signal.aborted).toBe(true);
  });

  test('ignores a backward jump of the system clock, and expires by the monotonic clock', async () => {
    const { kv, sleep, run } = setUp();
    const lease = await kv.lease({ ttlMs: 10_000, keepAlive: false });
    sleep(-3_600_000);
    run(8_000);
    expect(lease.held).toBe(true);
    run(1_000);
    expect(lease.held).toBe(false);
  });

  test('survives repeated short suspensions if it is renewed between them', async () => {
    const { kv, sleep } = setUp();
    const lease = await kv.lease({ ttlMs: 10_000 });
    for (let night = 0; night < 5; night++) {
      sleep(8_000);
      await lease.renew();
    }
    expect(lease.remainingMs()).toBe(9_000);
  });
});
