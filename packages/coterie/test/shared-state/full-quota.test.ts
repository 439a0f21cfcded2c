import { expect, it, onTestFinished } from 'vitest';
import { createCache, createCron, createLocks, createQueue, createRegistry, openPeer } from '../../src/index.js';

const patient = { timeout: 20_000, interval: 10 };

/** `fill` lowers the quota so far that no deletion frees any space. */
async function open() {
  const peer = await openPeer({ name: 'a', cluster: { id: 'full', solo: true } });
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
  ['', 'x'.repeat(5_000), undefined],
  ['~recipes/queue/q/results/', 'small', 'ERR_JOB_UNKNOWN'],
])("a full quota on '%s' does not keep a job with a result from completing, %#", async (prefix, value, expected) => {
  const { peer, fill } = await open();
  const queue = createQueue<string>(peer, { name: 'q', resultRetentionMs: 60_000, logger: false });
  const added = await queue.addBulk(['returns', 'commits'].map((data) => ({ data })));
  const results = Promise.all(added.map(({ id }) => queue.result(id).catch(({ code }) => code)));
  await (prefix === '' ? fill() : peer.quotas.set({ prefix, bytes: 1 }));
  queue.process(async (job) => {
    await job.progress(1);
    return job.data === 'returns' ? value : job.complete({});
  });
  expect(await results).toEqual([expected, prefix === '' ? undefined : expected]);
  expect(await queue.counts()).toEqual({ waiting: 0, delayed: 0, active: 0, failed: 0 });
});
