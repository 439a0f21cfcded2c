import { expect, it, onTestFinished, vi } from 'vitest';
import * as coterie from '../../src/index.js';

it('every recipe accepts logger: false, which silences only that recipe', async () => {
  const logger = { debug: vi.fn(), info: vi.fn(), warn: vi.fn(), error: vi.fn() };
  const kv = await coterie.openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'silent', solo: true }, logger });
  onTestFinished(() => kv.close());
  const silent = { logger: false } as const;
  coterie.createBarriers(kv, silent);
  coterie.createCron(kv, silent);
  coterie.createElections(kv, silent).election('e');
  coterie.createRegistry(kv, silent);
  coterie.createSingletons(kv, silent);
  coterie.createTopics(kv, silent);
  coterie.createRateLimiter(kv, { name: 'r', rate: 1, ...silent });
  const config = coterie.createConfig(kv, silent);
  config.namespace('n');
  await coterie.createConfigHandler(config, silent).close();
  await coterie.createLocks(kv, silent).mutex('m').run(vi.fn());
  expect(await coterie.createCache(kv, { name: 'c', load: (key) => key.length, ...silent }).get('four')).toBe(4);
  for (const [name, opts] of Object.entries({ silent, loud: {} })) {
    const queue = coterie.createQueue(kv, { name, resultRetentionMs: 10_000, ...opts });
    queue.process(() => Promise.reject(new Error('no')));
    await expect(queue.result((await queue.add(1)).id)).rejects.toMatchObject({ code: 'JOB_FAILED' });
  }
  expect(logger.warn.mock.calls.map(([fields]) => fields.queue).filter(Boolean)).toEqual(['loud']);
});
