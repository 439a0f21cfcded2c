import { randomInt, randomUUID } from 'node:crypto';
import { setTimeout as sleep } from 'node:timers/promises';
import { hasCode } from '@coterie/errors';
import { createLocks, createQueue, createRateLimiter, createTopics, type Kv } from 'coterie';
import { atOnce, fill, inTurn } from '../growth/growth-case.js';
import { receive } from '../growth/topic-cases.js';
import { median } from '../row.js';
import { MiB, openSolo, type Workload } from './workload.js';

const numbered = (n: number): string => `events/${String(n).padStart(12, '0')}`;

/** A store with `liveBytes` in ascending keys. @param change one round on a store of so many keys */
function filled(
  valueBytes: number,
  change: (kv: Kv, value: string, keys: number, n: number) => Promise<number>,
): Workload {
  return async ({ folder, liveBytes }) => {
    const kv = await openSolo(folder, 'a', Math.min(64 * MiB, liveBytes / 4));
    const [value, keys] = ['v'.repeat(valueBytes), Math.floor(liveBytes / valueBytes)];
    await fill(keys, (n) => kv.put(numbered(n), value));
    return { kv, liveBytes, round: (n) => change(kv, value, keys, n) };
  };
}

/** Takes so many jobs from a queue, and completes them. */
async function drain(queue: ReturnType<typeof createQueue<number>>, jobs: number): Promise<void> {
  let worker!: ReturnType<typeof queue.process>;
  await new Promise<void>((done) => (worker = queue.process(() => --jobs === 0 && done(), { concurrency: 100 })));
  await worker.close();
}

const jobs = (length: number) => Array.from({ length }, (_, data) => ({ data }));

async function lockCpuUs(kv: Kv, name: string): Promise<number> {
  const before = process.cpuUsage();
  await inTurn(10, async (n) => (await createLocks(kv).mutex(`${name}-${n}`).acquire()).release());
  const { user, system } = process.cpuUsage(before);
  return user + system;
}

export const dataWorkloads: Readonly<Record<string, Workload>> = {
  'rolling-window': filled(64 * 1024, async (kv, value, keys, n) => {
    await atOnce(32, (at) => kv.put(numbered(keys + 32 * n + at), value));
    return (await kv.delete({ gte: numbered(32 * n), lt: numbered(32 * (n + 1)) })).deleted;
  }),

  overwrites: filled(4 * 1024, (kv, value, keys) => atOnce(100, () => kv.put(numbered(randomInt(keys)), value))),

  async 'ttl-keys'({ folder }) {
    const kv = await openSolo(folder);
    const round = async (n: number): Promise<number> => {
      await atOnce(2_000, (at) => kv.put(`sessions/${randomInt(2 ** 32)}-${n}-${at}`, 'v'.repeat(500), { ttlMs: 500 }));
      while ((await kv.range({ prefix: 'sessions/' }, { limit: 1 })).entries.length > 0) await sleep(100);
      return 2_000;
    };
    return { kv, round };
  },

  /** Watches that start so far back that they read the history's files. */
  async replay({ folder }) {
    const kv = await openSolo(folder);
    const round = async (): Promise<number> => {
      const { revision } = await kv.put('key', '');
      await inTurn(48, () => kv.put('key', 'v'.repeat(64 * 1024)));
      await using watch = kv.watch('key', { fromRevision: revision });
      await watch.next().catch((error: unknown) => {
        if (!hasCode(error, 'ERR_COMPACTED')) throw error;
      });
      return 48;
    };
    return { kv, round };
  },

  /** A sliding session, which each request extends through a new handle. */
  async renewals({ folder }) {
    const kv = await openSolo(folder);
    await kv.put('login', 'a cart', { ttlMs: 14 * 86_400_000 });
    const id = (await kv.get('login'))!.lease!;
    return { kv, round: () => atOnce(100, async () => (await kv.attachLease(id)).renew()) };
  },

  /** One worker for the whole run. Every tenth job is retried, and every seventh has an id. */
  async queue({ folder }) {
    const kv = await openSolo(folder);
    const queue = createQueue<number>(kv, { name: 'jobs', attempts: 2, backoff: 100 });
    queue.process(({ data, attempt }) => data % 10 === 0 && attempt === 1 && Promise.reject(new Error('retry')), {
      concurrency: 50,
    });
    const round = async (): Promise<number> => {
      await queue.addBulk(jobs(500).map(({ data }) => ({ data, id: data % 7 === 0 ? randomUUID() : undefined })));
      while (Object.values(await queue.counts()).some((count) => count > 0)) await sleep(200);
      return 500;
    };
    return { kv, round };
  },

  /** Each job takes a permit and reports progress, while a caller waits for its result. */
  async 'job-results'({ folder }) {
    const kv = await openSolo(folder);
    const queue = createQueue<number, number>(kv, { name: 'jobs', resultRetentionMs: 2_000 });
    const limiter = createRateLimiter(kv, { name: 'jobs', rate: 500, burst: 50 });
    const options = { concurrency: 50, limiter, onCompleted: () => undefined };
    queue.process((job) => job.progress(50).then(() => job.data), options);
    const call = async (n: number): Promise<unknown> => {
      await limiter.wait('callers');
      const { id } = await queue.add(n);
      return Promise.all([queue.result(id), queue.get(id)]);
    };
    return { kv, round: () => atOnce(100, call) };
  },

  /** A backlog comes and goes. Ten seconds later, a lock must cost what it does in a store without that past. */
  async 'lock-after-jobs'({ folder }) {
    const [kv, young] = [await openSolo(folder, 'a', 8 * MiB), await openSolo(folder, 'young')];
    const queue = createQueue<number>(kv, { name: 'jobs' });
    const round = async (n: number): Promise<number> => {
      await queue.addBulk(jobs(30_000));
      await drain(queue, 30_000);
      await sleep(10_000);
      const ratios: number[] = [];
      await inTurn(9, async (at) =>
        ratios.push((await lockCpuUs(kv, `${n}-${at}`)) / (await lockCpuUs(young, `${n}-${at}`))),
      );
      running.lockCost = median(ratios);
      return 30_000;
    };
    const running = { kv, round, lockCost: 1 };
    return running;
  },

  async topic({ folder }) {
    const kv = await openSolo(folder);
    const topic = createTopics(kv).topic<string>('events', { retention: { count: 100 } });
    const readers = [topic.subscribe(), topic.subscribe({ group: 'workers', maxInFlight: 100 })];
    await Promise.all(readers.map(({ ready }) => ready));
    const round = async (): Promise<number> => {
      await atOnce(100, () => topic.publish('v'.repeat(2_000)));
      for (const reader of readers) await inTurn(100, () => receive(reader));
      return 100;
    };
    await round();
    return { kv, round };
  },
};
