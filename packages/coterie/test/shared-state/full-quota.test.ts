import { expect, it, onTestFinished } from 'vitest';
import {
  createCache,
  createCron,
  createLocks,
  createQueue,
  createRateLimiter,
  createRegistry,
  openPeer,
} from '../../src/index.js';

const patient = { timeout: 20_000, interval: 10 };

/** `fill` lowers the quota so far that no deletion frees any space. */
async function open() {
  const peer = await openPeer({ name: 'a', dataDir: ':memory:', cluster: { id: 'full', solo: true } });
  onTestFinished(() => peer.close());
  return { peer, fill: () => peer.quotas.set({ bytes: 1 }) };
}

it.each([false, true])('a cache invalidates, sets and clears in other processes; level 2: %s', async (shared) => {
  const { peer, fill } = await open();
  const map = new Map<string, string>();
  const l2 = shared
    ? { get: (key: string) => map.get(key), set: map.set.bind(map), delete: () => undefined }
    : undefined;
  let version = 0;
  const cache = () => createCache<number>(peer, { name: 'users', l2, load: () => version });
  const [here, there] = [cache(), cache()];
  await there.get('key');
  await fill();
  for (const change of [() => here.invalidate('key'), () => here.clear(), () => here.set('key', version)]) {
    version++;
    await change();
    await expect.poll(() => there.get('key'), patient).toBe(version);
  }
});

it('a cache that starts with a full quota cannot be invalidated, so it keeps no value for long', async () => {
  const { peer, fill } = await open();
  await fill();
  let version = 0;
  const cache = createCache<number>(peer, { name: 'users', load: () => version });
  await cache.get('key');
  version++;
  await expect.poll(() => cache.get('key'), patient).toBe(version);
});

it('a queue refuses jobs, and a worker that starts later drains it, with retries, releases and failures', async () => {
  const { peer, fill } = await open();
  const queue = createQueue<string>(peer, { name: 'q', attempts: 11, backoff: 0 });
  await queue.addBulk([{ data: 'slow' }, { data: 'good', id: 'x' }, { data: 'bad' }]);
  await queue.add('bad', { attempts: 2, backoff: 100, delayMs: 100 });
  await fill();
  await expect(queue.add('more')).rejects.toMatchObject({ code: 'ERR_NO_SPACE', outcome: 'not-applied' });
  const stuck = queue.process(() => new Promise(() => undefined));
  await expect.poll(async () => (await queue.counts()).active, patient).toBe(1);
  await stuck.close({ timeoutMs: 0 });
  const handler = ({ data }: { data: string }) => data === 'bad' && Promise.reject(new Error('ü!'.repeat(500)));
  queue.process(handler, { concurrency: 4 });
  await expect.poll(() => queue.counts(), patient).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 2 });
  const error = expect.stringMatching(/^Error: (ü!){10}/);
  expect(await queue.failed()).toMatchObject([11, 2].map((attempts) => ({ attempts, error })));
});

it('a failed job that cannot be stored waits as a delayed one, and does not stop the worker', async () => {
  const { peer } = await open();
  await peer.quotas.set({ prefix: '~recipes/queue/q/failed/', bytes: 1 });
  const queue = createQueue<string>(peer, { name: 'q' });
  await queue.addBulk(['bad', 'good', 'good'].map((data) => ({ data })));
  queue.process(({ data }) => data === 'bad' && Promise.reject(new Error('no')));
  await expect.poll(() => queue.counts(), patient).toEqual({ waiting: 0, delayed: 1, active: 0, failed: 0 });
});

it.each([0, 100])('quotas on waiting/ and delayed/ refuse new jobs, but no retry; backoff %i', async (backoff) => {
  const { peer } = await open();
  const queue = createQueue<string>(peer, { name: 'q', attempts: 2, backoff });
  await queue.addBulk(['bad', 'bad', 'bad', 'good'].map((data) => ({ data })));
  for (const state of ['waiting', 'delayed']) await peer.quotas.set({ prefix: `~recipes/queue/q/${state}/`, bytes: 1 });
  await expect(queue.add('more', { delayMs: backoff })).rejects.toMatchObject({ code: 'ERR_NO_SPACE' });
  queue.process(({ data }) => data === 'bad' && Promise.reject(new Error('no')));
  await expect.poll(() => queue.counts(), patient).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 3 });
});

it('a lock is released by force, and its holder notices', async () => {
  const { peer, fill } = await open();
  const locks = createLocks(peer);
  const lock = await locks.mutex('m').acquire();
  await fill();
  expect(await locks.release({ name: 'm', token: lock.token })).toBe(true);
  await expect.poll(() => lock.held, patient).toBe(false);
});

it('a write lock is downgraded', async () => {
  const { peer, fill } = await open();
  const lock = await createLocks(peer).rw('m').write();
  await fill();
  expect(await (await lock.downgrade()).release()).toBe(true);
});

it('a running job is removed, and its run aborted', async () => {
  const { peer, fill } = await open();
  const cron = createCron(peer);
  let signal: AbortSignal | undefined;
  await cron.schedule('j', '* * * * * *', (run) => {
    signal = run.signal;
    return new Promise<void>((resolve) => run.signal.addEventListener('abort', () => resolve()));
  });
  await expect.poll(() => signal, patient).toBeDefined();
  await fill();
  expect(await cron.remove('j')).toBe(true);
  await expect.poll(() => signal?.aborted, patient).toBe(true);
});

it('an instance is drained', async () => {
  const { peer, fill } = await open();
  const registry = createRegistry(peer);
  const registration = await registry.register({ name: 'pay', address: '127.0.0.1', port: 8080 });
  const service = registry.service('pay');
  await service.ready();
  await fill();
  await registration.drain({ timeoutMs: 3_000 });
  await expect.poll(() => service.instances, patient).toEqual([]);
});

it.each([
  ['', 'small', 'small'],
  ['', 'x'.repeat(5_000), 'ERR_RESULT_GONE'],
  ['~recipes/queue/q/results/', 'small', 'ERR_RESULT_GONE'],
])("a full quota on '%s' does not keep a job with a result from completing, %#", async (prefix, value, expected) => {
  const { peer, fill } = await open();
  const queue = createQueue<string>(peer, { name: 'q', resultRetentionMs: 60_000, logger: false });
  const added = await queue.addBulk(['returns', 'commits'].map((data) => ({ data })));
  const results = Promise.all(added.map(({ id }) => queue.result(id).catch((error: unknown) => Object(error).code)));
  await (prefix === '' ? fill() : peer.quotas.set({ prefix, bytes: 1 }));
  queue.process(async (job) => {
    await job.progress(1);
    return job.data === 'returns' ? value : job.complete({});
  });
  expect(await results).toEqual([expected, prefix === '' ? undefined : expected]);
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 0 });
});

it('a worker with a limiter drains a full store, at its local share of the rate', async () => {
  const { peer, fill } = await open();
  const queue = createQueue<number>(peer, { name: 'q', logger: false });
  await queue.addBulk(Array.from({ length: 12 }, (_, data) => ({ data })));
  await fill();
  const limiter = createRateLimiter(peer, { name: 'mail', rate: 30, perMs: 86_400_000, logger: false });
  queue.process(() => undefined, { concurrency: 4, limiter });
  await expect.poll(() => queue.counts(), patient).toEqual({ waiting: 2, delayed: 0, active: 0, failed: 0 });
  expect(await limiter.take('other')).toMatchObject({ ok: false, degraded: true });
});

it.each([undefined, 'x'.repeat(256)])('get and result find a job that fails in a full store, %#', async (chosen) => {
  const { peer, fill } = await open();
  const queue = createQueue<string>(peer, { name: 'q', resultRetentionMs: 60_000, logger: false });
  const { id } = await queue.add('bad', { id: chosen });
  const early = queue.result(id).catch((error: unknown) => error);
  await fill();
  queue.process(async (job) => {
    await job.progress('p'.repeat(100));
    throw new Error(`no paper${'!'.repeat(1_000)}`);
  });
  const failed = { code: 'JOB_FAILED', message: expect.stringContaining('no paper') };
  expect([await early, await queue.result(id).catch((error: unknown) => error)]).toMatchObject([failed, failed]);
  expect(await queue.get(id)).toMatchObject({ state: 'failed', attempt: 1, error: failed.message });
});
