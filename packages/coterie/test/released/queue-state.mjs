// Jobs in every state, as one build leaves them for another. Uses public calls only, so it runs on 0.4.0 and later.
import { setTimeout as sleep } from 'node:timers/promises';

/** Short enough for a test to wait for. Log time does not advance while the data directory is closed. */
const returnMs = 8_000;
const dayMs = 86_400_000;

/**
 * Leaves a worker running, so the caller must kill the process. Each job has its id as its data.
 *
 * @param {typeof import('coterie')} build
 * @param {import('coterie').Kv} kv
 * @param {string} name
 */
export async function leaveJobs(build, kv, name) {
  const queue = build.createQueue(kv, { name });
  await queue.add('failed', { id: 'failed' });
  await queue.add('retried', { id: 'retried', attempts: 2, backoff: returnMs });
  await queue.add('running', { id: 'running' });
  await queue.add('waiting', { id: 'waiting' });
  await queue.add('delayed', { id: 'delayed', delayMs: returnMs });
  await queue.add('tomorrow', { id: 'tomorrow', delayMs: dayMs });
  queue.process(({ id }) => (id === 'running' ? sleep(dayMs) : Promise.reject(new Error('refused'))), {
    ttlMs: returnMs,
  });
  for (let tries = 0; tries < 100; tries++) {
    const { waiting, delayed, active, failed } = await queue.counts();
    if (waiting === 1 && delayed === 3 && active === 1 && failed === 1) return leaveLookAlike(kv, name);
    await sleep(10);
  }
  throw new Error(`the jobs of ${name} did not reach their states`);
}

/**
 * An application's key with a TTL that is named like a delayed job. From level 8 it expires, and a job moves.
 *
 * @param {import('coterie').Kv} kv
 * @param {string} name
 */
async function leaveLookAlike(kv, name) {
  for await (const { key } of kv.iterate({ all: true })) {
    if (!key.includes('/delayed/')) continue;
    await kv.put(`look-alike/${name}${key.slice(key.indexOf('/delayed/'))}`, 'no job', { ttlMs: returnMs });
    return;
  }
  throw new Error('there is no delayed job');
}

/**
 * Leaves a completed, a failed and a running job, each with its progress. It needs 0.7.0 or later, and the caller must
 * kill the process.
 *
 * @param {typeof import('coterie')} build
 * @param {import('coterie').Kv} kv
 * @param {string} name
 */
export async function leaveResults(build, kv, name) {
  const queue = build.createQueue(kv, { name, resultRetentionMs: dayMs, logger: false });
  for (const id of ['completed', 'failed', 'running']) await queue.add(id, { id });
  queue.process(
    async ({ id, progress }) => {
      await progress({ of: id });
      if (id === 'failed') throw new Error('refused');
      return id === 'running' ? sleep(dayMs) : { pages: 3 };
    },
    { ttlMs: returnMs },
  );
  await Promise.allSettled([queue.result('completed'), queue.result('failed')]);
  while ((await queue.get('running'))?.progress === undefined) await sleep(10);
}
