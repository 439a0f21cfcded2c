// Moves BullMQ's jobs and copies connect-redis's sessions to Coterie. Stop the application on Redis first,
// and send requests to the new one only afterwards.
// It is safe to interrupt, and to run again: REDIS_URL=redis://127.0.0.1:6379 node migrate.mjs [QUEUE...]
/** @import { Job } from 'bullmq' */
/** @import { AnyOp, Queue as NewQueue, QueueJobOptions } from 'coterie' */
import { Queue } from 'bullmq';
import { cmp, CoterieError, createQueue, op, openSharedPeer } from 'coterie';
import { Redis } from 'ioredis';

if (!process.env.REDIS_URL) throw new Error('set REDIS_URL');
const redis = new Redis(process.env.REDIS_URL, { retryStrategy: () => null });
// Use your application's options here, or `connect()` for a cluster.
const kv = await openSharedPeer({ name: 'a', dataDir: './data/shop', cluster: { id: 'shop', solo: true } });
const prefix = { bullmq: 'bull', connectRedis: 'sess:', coterieStore: 'sessions/', markers: 'from-redis/' };
const dayMs = 86_400_000;
const idBytesMax = 256;

/** @param {string} key @param {AnyOp[]} success */
const unlessExists = (key, ...success) => ({ compare: [cmp.version(key, '==', 0)], success });
// A marker commits with its write and outlives it, so a rerun restores no completed job and no ended session.
/** @param {string} name @param {AnyOp} write */
const once = (name, write) => kv.txn(unlessExists(prefix.markers + name, op.put(prefix.markers + name, ''), write));

/**
 * BullMQ keeps deduplication ids apart from job ids, and has no limit on their length.
 *
 * @param {string} id @param {Queue} from @param {NewQueue<unknown>} to
 */
async function canBeJobId(id, from, to) {
  if (Buffer.byteLength(id) > idBytesMax || (await isUnfinished(id, to))) return false;
  return (await redis.type(from.toKey(id))) !== 'hash' || !(await from.getJob(id))?.opts.jobId;
}

/** @param {string} id @param {NewQueue<unknown>} to */
const isUnfinished = async (id, to) => ['waiting', 'delayed', 'active'].includes((await to.get(id))?.state ?? '');

/**
 * The id under which your application would add this job again.
 *
 * @param {Job} job @param {Queue} from @param {NewQueue<unknown>} to
 */
async function idOf(job, from, to) {
  const deduplicationId = await redis.hget(from.toKey(String(job.id)), 'deid');
  if (job.opts.jobId) {
    if (deduplicationId && deduplicationId !== job.id)
      console.log(`${from.name}: job ${job.id} keeps its jobId, and loses its deduplication id ${deduplicationId}`);
    return String(job.id);
  }
  // Several jobs can have one deduplication id, for example after its `ttl`. Only one of them holds it.
  if (deduplicationId && (await redis.get(from.toKey(`de:${deduplicationId}`))) === job.id) {
    if (await canBeJobId(deduplicationId, from, to)) return deduplicationId;
    console.log(`${from.name}: job ${job.id} loses its deduplication id, which is too long or in use as a job id`);
  }
  // BullMQ numbers its jobs. Without a prefix, job 2 would block a new job whose id is that of user 2.
  return `bullmq-${job.id}`;
}

/** @param {Job} job @param {Queue} from @param {NewQueue<unknown>} to @returns why the job stays, if it does */
async function moveJob(job, from, to) {
  if (job.repeatJobKey) return 'it is repeatable';
  if (job.parentKey || Object.values(await job.getDependenciesCount()).some(Boolean)) return 'it is part of a flow';
  const { type = 'fixed', delay = 0 } = /** @type {{ type?: string, delay?: number }} */ (job.opts.backoff ?? {});
  if (type !== 'fixed' && type !== 'exponential') return 'it has a custom backoff';
  const data = { name: job.name, data: job.data };
  if (Buffer.byteLength(JSON.stringify(data)) > 256 * 1024) return 'it is too large';
  const id = await idOf(job, from, to);
  if (Buffer.byteLength(id) > idBytesMax) return 'its id is too long';
  // Only the score has the due time after a retry or `changeDelay`. Its low 12 bits are a counter.
  const dueAt = Math.floor(Number(await redis.zscore(from.toKey('delayed'), String(job.id))) / 4096);
  /** @type {QueueJobOptions} */
  const options = {
    id,
    // Older versions of BullMQ have no `job.priority`, and `job.opts` misses a `changePriority`.
    priority: Number(await redis.hget(from.toKey(String(job.id)), 'priority')),
    delayMs: Math.max(0, dueAt - Date.now()),
    // Coterie counts attempts from 1 again, so the job gets those that remain, and its next backoff.
    attempts: Math.max(1, (job.opts.attempts ?? 1) - job.attemptsMade),
    backoff: type === 'fixed' ? delay : { type, delayMs: delay * 2 ** job.attemptsMade, maxDelayMs: 3650 * dayMs },
  };
  let add;
  try {
    add = to.addOp(data, options);
  } catch (error) {
    // BullMQ allows longer delays and backoffs than Coterie, and version 5 has one more priority.
    if (error instanceof CoterieError && error.code === 'ERR_INVALID_ARGUMENT') return `its ${error.message}`;
    throw error;
  }
  const marker = `jobs/${from.name}:${job.id}:${job.timestamp}`;
  // The add would do nothing, and its marker would make a rerun remove the job.
  const isTaken = await isUnfinished(id, to);
  if (isTaken && !(await kv.get(prefix.markers + marker))) return 'an unfinished job on Coterie has its id';
  await once(marker, add);
  // BullMQ 5 would release the deduplication id, even if a later job holds it.
  if (id !== job.deduplicationId) await redis.hdel(from.toKey(String(job.id)), 'deid');
  await job.remove();
  return undefined;
}

/** The next 100 ids, in running order. @param {Queue} from @param {string} state @param {number} skip */
async function listIds(from, state, skip) {
  if (state === 'prioritized' || state === 'delayed') return redis.zrange(from.toKey(state), skip, skip + 99);
  return (await redis.lrange(from.toKey(state), -skip - 100, -skip - 1)).reverse();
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
  for (const state of ['paused', 'wait', 'prioritized', 'delayed']) {
    // Moved jobs leave Redis, so each page starts after the jobs that stay.
    for (let stay = 0, ids; (ids = await listIds(from, state, stay)).length > 0;) {
      for (const job of await Promise.all(ids.map((id) => from.getJob(id)))) {
        // An id has no job if Redis has evicted it, or if it is one of BullMQ 4's markers.
        const reason = job && (await moveJob(job, from, to));
        if (reason) console.log(`${name}: job ${job.id} stays in Redis: ${reason}`);
        if (reason || !job) stay++;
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
