import { afterEach, describe, expect, test, vi } from 'vitest';
import { createCron, createLocks } from '../../src/recipes.js';
import type { TestCluster } from '../../src/testing/index.js';
import { byRole, dayMs, hourMs, midnight, minuteMs, started } from './started-cluster.js';

afterEach(() => void vi.useRealTimers());

describe.each([false, true])('with fake timers: %s', (fake) => {
  const start = (): Promise<TestCluster<3>> => {
    if (fake) vi.useFakeTimers();
    return started();
  };

  test('a key expires', async () => {
    const { peers, advance } = await start();
    await peers[0].put('code', '1234', { ttlMs: minuteMs });
    await advance(minuteMs - 1);
    expect(await peers[1].ttl('code')).toBe(1);
    await advance(51);
    expect(await peers[1].get('code')).toBeUndefined();
  });

  test('a daily cron job fires once, on time', async () => {
    const { peers, advance, now } = await start();
    const runs: number[] = [];
    for (const peer of peers)
      await createCron(peer).schedule('report', '0 3 * * *', () => void runs.push(now()), { tz: 'UTC' });
    const startedMs = vi.getRealSystemTime();
    await advance(dayMs);
    console.log(`advance of a day, with a cron job on three peers: ${vi.getRealSystemTime() - startedMs} ms`);
    expect(runs).toEqual([midnight + 3 * hourMs]);
    expect(now()).toBe(midnight + dayMs);
  });

  test.each([0, 1])('an isolated peer loses its lock before another gets it (%i)', async (at) => {
    const cluster = await start();
    const [holder, other] = [byRole(cluster)[at]!, byRole(cluster)[2]];
    const lock = await createLocks(holder).mutex('m').acquire();
    const next = createLocks(other).mutex('m').acquire();
    const lostFirst = next.then(() => lock.signal.aborted);
    await cluster.advance(hourMs);
    expect(lock.signal.aborted).toBe(false);
    cluster.isolate(holder.name);
    await cluster.advance(hourMs);
    expect(await lostFirst).toBe(true);
    await expect(lock.kv.put('k', 'late')).rejects.toMatchObject({ code: 'ERR_LOCK_LOST' });
    await (await next).kv.put('k', 'new');
  });
});
