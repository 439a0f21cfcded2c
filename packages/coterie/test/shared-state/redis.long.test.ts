import { freePort } from '@coterie/examples/free-ports';
import KeyvRedis from '@keyv/redis';
import { createCache } from 'coterie';
import { openStore } from 'coterie/mvcc';
import { Keyv } from 'keyv';
import { spawn, spawnSync } from 'node:child_process';
import { once } from 'node:events';
import os from 'node:os';
import { expect, onTestFinished, test, vi } from 'vitest';
import { lacks } from '@coterie/test-support/requirements';

const hasRedis = spawnSync('redis-server', ['--version']).status === 0;

async function startRedis() {
  const port = await freePort();
  const args = ['--port', String(port), '--bind', '127.0.0.1', '--save', '', '--dir', os.tmpdir()];
  const server = spawn('redis-server', args, { stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void server.kill('SIGKILL'));
  let output = '';
  server.stdout.on('data', (chunk) => (output += String(chunk)));
  await vi.waitUntil(() => output.includes('Ready to accept connections'), { timeout: 20_000 });
  const adapter = new KeyvRedis(`redis://127.0.0.1:${port}`);
  const l2 = new Keyv(adapter).on('error', () => undefined);
  onTestFinished(() => adapter.disconnect(true).catch(() => undefined));
  return { server, l2, redis: await adapter.getClient() };
}

test.skipIf(lacks({ 'redis-server': hasRedis }))(
  'level 2 on Redis is shared, invalidated, expiring and optional',
  async () => {
    const { server, l2, redis } = await startRedis();
    await using kv = await openStore({ dir: ':memory:' });
    let version = 1;
    const load = vi.fn((key: string) => ({ key, version }));
    const newCache = async () => {
      const cache = createCache(kv, { name: 'users', load, l2, ttlMs: 600_000, maxStaleMs: Infinity });
      await cache.ready();
      return cache;
    };
    const cache = await newCache();
    await cache.get('ann');
    expect([await (await newCache()).get('ann'), load.mock.calls.length]).toEqual([{ key: 'ann', version: 1 }, 1]);
    const [key] = await redis.keys('*');
    expect(await redis.pTTL(key!)).toBeGreaterThan(0);
    expect(await redis.pTTL(key!)).toBeLessThanOrEqual(600_000);

    // A slow writer, or a Redis replica that is promoted, brings an invalidated entry back.
    for (const invalidate of [() => cache.invalidate('ann'), () => cache.clear()]) {
      const old = await redis.get(key!);
      version++;
      await invalidate();
      await redis.set(key!, old!);
      expect((await (await newCache()).get('ann'))?.version).toBe(version);
    }

    server.kill('SIGKILL');
    await once(server, 'exit');
    version++;
    await cache.invalidate('ann');
    expect((await cache.get('ann'))?.version).toBe(version);
  },
);
