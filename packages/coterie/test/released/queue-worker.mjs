// Runs on the released build, which its folder holds: a remote client with the queue workers that its parent asks for.
// `node queue-worker.mjs URL…`
import { connect, createQueue } from 'coterie';

const connecting = connect({ urls: process.argv.slice(2), cluster: { id: 'e2e' } });
/** @type {Map<string, import('coterie').QueueWorker>} */
const workers = new Map();
/** @type {Map<string, (error: Error) => void>} */
const rejects = new Map();

/** @type {Record<string, (kv: import('coterie').Kv, name: string, ttlMs: number) => unknown>} */
const actions = {
  /** Counts each job in the transaction that completes it. */
  complete: (kv, name, ttlMs) =>
    createQueue(kv, { name }).process(
      async (job) => {
        if (job.data === 'throws once' && job.attempt === 1) throw new Error('first attempt');
        await job.complete({ success: [kv.op.add(`done/${name}/${job.id}`, 1)] });
      },
      { concurrency: 8, ttlMs },
    ),
  /** Starts jobs, and never ends them. */
  hold(kv, name, ttlMs) {
    const handler = () =>
      new Promise((_, reject) => {
        rejects.set(name, reject);
        process.send?.(name);
      });
    workers.set(name, createQueue(kv, { name }).process(handler, { concurrency: 2, ttlMs }));
  },
  throw: (_, name) => rejects.get(name)?.(new Error('on request')),
  release: (_, name) => workers.get(name)?.close({ timeoutMs: 1 }),
};

process.on('message', async (/** @type {[string, string, number]} */ [action, name, ttlMs]) => {
  await actions[action]?.(await connecting, name, ttlMs);
});
process.on('disconnect', () => process.exit());
