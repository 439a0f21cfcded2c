// Moves BullMQ's jobs and copies connect-redis's sessions to Coterie. Stop the application on Redis first,
// and start the new one only afterwards.
// It is safe to interrupt, and to run again: REDIS_URL=redis://127.0.0.1:6379 node migrate.mjs [QUEUE...]
/** @import { Job, JobType } from 'bullmq' */
/** @import { AnyOp, ExtendedQueue } from 'coterie' */
import { Queue } from 'bullmq';
import { cmp, createQueue, op, openSharedPeer } from 'coterie';
import { Redis } from 'ioredis';

if (!process.env.REDIS_URL) throw new Error('set REDIS_URL');
const redis = new Redis(process.env.REDIS_URL, { retryStrategy: () => null });
// Use your application's options here, or `connect()` for a cluster.
const kv = await openSharedPeer({ name: 'a', dataDir: './data/shop', cluster: { id: 'shop', solo: true } });
const prefix = { bullmq: 'bull', connectRedis: 'sess:', coterieStore: 'sessions/', markers: 'from-redis/' };
const dayMs = 86_400_000;

/** @param {string} key @param {AnyOp[]} success */
const unlessExists = (key, ...success) => ({ compare: [cmp.version(key, '==', 0)], success });
// A marker commits with its write and outlives it, so a rerun restores no completed job and no ended session.
/** @param {string} name @param {AnyOp} write */
const once = (name, write) => kv.txn(unlessExists(prefix.markers + name, op.put(prefix.markers + name, ''), write));

/** @param {Job} job @param {Queue} from @param {ExtendedQueue<unknown>} to @returns why the job stays, if it does */
async function moveJob(job, from, to) {
  if (job.repeatJobKey) return 'it is repeatable';
  if (job.parentKey || Object.values(await job.getDependenciesCount()).some(Boolean)) return 'it is part of a flow';
  const { type = 'fixed', delay = 0 } = /** @type {{ type?: string, delay?: number }} */ (job.opts.backoff ?? {});
  if (type !== 'fixed' && type !== 'exponential') return 'it has a custom backoff';
  const data = { name: job.name, data: job.data };
  if (Buffer.byteLength(JSON.stringify(data)) > 256 * 1024) return 'it is too large';
  if (Buffer.byteLength(String(job.id)) > 256) return 'its id is too long';
  // Only the score has the due time after a retry or `changeDelay`. Its low 12 bits are a counter.
  const dueAt = Math.floor(Number(await redis.zscore(from.toKey('delayed'), String(job.id))) / 4096);
  const add = to.addOp(data, {
    id: job.id,
    priority: job.priority,
    delayMs: Math.max(0, dueAt - Date.now()),
    // Coterie counts attempts from 1 again, so the job gets those that remain, and its next backoff.
    attempts: Math.max(1, (job.opts.attempts ?? 1) - job.attemptsMade),
    backoff: type === 'fixed' ? delay : { type, delayMs: delay * 2 ** job.attemptsMade, maxDelayMs: 3650 * dayMs },
  });
  const marker = `jobs/${from.name}:${job.id}:${job.timestamp}`;
  // The add would do nothing, and its marker would make a rerun remove the job.
  const isTaken = ['waiting', 'delayed', 'active'].includes((await to.get(String(job.id)))?.state ?? '');
  if (isTaken && !(await kv.get(prefix.markers + marker))) return 'an unfinished job on Coterie has its id';
  await once(marker, add);
  await job.remove();
  return undefined;
}

/** @param {string} key */
async function copySession(key) {
  const [text, leftMs] = await Promise.all([redis.get(key), redis.pttl(key)]);
  if (text === null || leftMs === -2) return false;
  const session = JSON.parse(text);
  // -1 means `disableTTL`. Coterie's shortest TTL is 100 ms.
  const ttlMs = Math.max(100, leftMs === -1 ? (session.cookie.originalMaxAge ?? dayMs) : leftMs);
  // connect-redis extends only the key's TTL, so the stored expiry may have passed. CoterieStore checks it.
  if (session.cookie.expires) session.cookie.expires = new Date(Date.now() + ttlMs);
  const id = prefix.coterieStore + key.slice(prefix.connectRedis.length);
  return (await once(id, op.txn(unlessExists(id, op.put(id, JSON.stringify(session), { ttlMs }))))).succeeded;
}

for (const name of process.argv.slice(2)) {
  const from = new Queue(name, { connection: redis, prefix: prefix.bullmq, skipMetasUpdate: true });
  if ((await from.getWorkers()).some(({ addr }) => addr)) throw new Error(`stop the BullMQ workers of ${name} first`);
  const to = createQueue(kv, { name });
  const paused = `${prefix.markers}paused/${name}`;
  if ((await from.isPaused()) && !(await kv.get(paused))) await to.pause().then(() => kv.put(paused, ''));
  let moved = 0;
  for (const state of /** @type {JobType[]} */ (['paused', 'wait', 'prioritized', 'delayed'])) {
    // Moved jobs leave Redis, so each page starts after the jobs that stay.
    for (let stay = 0, jobs; (jobs = await from.getJobs(state, stay, stay + 99, true)).length > 0;) {
      for (const job of jobs) {
        const reason = await moveJob(job, from, to);
        if (reason) console.log(`${name}: job ${job.id} stays in Redis: ${reason}`);
        if (reason) stay++;
        else moved++;
      }
    }
  }
  const left = await from.getJobCounts('active', 'failed', 'repeat', 'waiting-children');
  console.log(`${name}: moved ${moved} jobs. Also left in Redis: ${JSON.stringify(left)}`);
}

let copied = 0;
for await (const keys of redis.scanStream({ match: `${prefix.connectRedis}*`, type: 'string', count: 500 })) {
  for (const [i, result] of (await Promise.allSettled(keys.map(copySession))).entries()) {
    if (result.status === 'fulfilled') copied += Number(result.value);
    else if (result.reason instanceof SyntaxError) console.log(`${keys[i]} is not copied: it is not JSON`);
    else throw result.reason;
  }
}
console.log(`copied ${copied} sessions`);
await Promise.all([kv.close(), redis.quit()]);
