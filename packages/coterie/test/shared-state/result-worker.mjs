// A remote client with one queue worker, which reports each start and each stored completion to its parent.
// `node result-worker.mjs URL…`
import { setTimeout as sleep } from 'node:timers/promises';
import { connect, createQueue, UnrecoverableError } from 'coterie';

const kv = await connect({ urls: process.argv.slice(2), cluster: { id: 'e2e' } });
let starts = 0;

createQueue(kv, { name: 'q', logger: false }).process(
  async ({ id, data, attempt, progress }) => {
    const run = `${process.pid}/${++starts}`;
    process.send?.({ event: 'started', id, run });
    await progress(run);
    await sleep(50);
    if (data === 'invalid') throw new UnrecoverableError('no user');
    if (data === 'flaky' && attempt === 1) throw new Error('first attempt');
    return run;
  },
  { concurrency: 8, ttlMs: 2_000, onCompleted: ({ id }, run) => process.send?.({ event: 'completed', id, run }) },
);
process.on('disconnect', () => process.exit());
