import { invalid } from '@coterie/errors';
import { createQueue, type Queue } from '@coterie/recipes';
import type { Call, Command } from '../command.js';
import { printRow } from '../config/printing.js';
import { exitCodes, fail } from '../errors.js';
import { numberOption } from '../quantities.js';
import { dataLengthMax, pageJobs, storeOf, withQueue } from './named-queue.js';
import { failedIds, queueNames } from './queue-keys.js';

async function printCounts({ out }: Call, queue: Queue<unknown>): Promise<void> {
  const [states, paused] = await Promise.all([queue.counts(), queue.isPaused()]);
  const columns = Object.entries<number>({ ...states }).map(([state, count]) => `${count} ${state}`);
  await printRow(out, [queue.name, ...columns, ...(paused ? ['paused'] : [])], { name: queue.name, ...states, paused });
}

export const list: Command = async (call) => {
  const kv = await storeOf(call);
  for await (const name of queueNames(kv)) {
    await printCounts(call, createQueue(kv, { name }));
    if (call.out.closed.aborted) break;
  }
};

export const counts: Command = (call) => withQueue(call, 'warn', (queue) => printCounts(call, queue));

export const failed: Command = (call) => {
  let remaining = numberOption(call.options, 'limit') ?? Infinity;
  return withQueue(call, 'warn', async (queue) => {
    for (let after = ''; remaining > 0 && !call.out.closed.aborted;) {
      const jobs = await queue.failed({ after, limit: Math.min(remaining, pageJobs) });
      if (jobs.length === 0) break;
      for (const { cursor, ...job } of jobs) {
        const json = JSON.stringify(job.data);
        const data = json.length > dataLengthMax ? `${json.slice(0, dataLengthMax)}…` : json;
        await printRow(call.out, [job.id, job.failedAt.toISOString(), job.attempts, job.error, data], job);
        after = cursor;
      }
      remaining -= jobs.length;
    }
  });
};

/** Retries or removes the jobs that the command line selects. A refused id does not stop the others. */
function changeJobs(call: Call, method: 'retry' | 'remove', result: string, refusal = ''): Promise<number> {
  return withQueue(call, 'fail', async (queue, kv) => {
    const given = [...new Set(call.operands.slice(1))].map((id) => [id]);
    let exitCode: number = exitCodes.success;
    for await (const ids of call.options.all === true ? failedIds(kv, queue.name) : given) {
      const changed = await Promise.all(ids.map((id) => queue[method](id)));
      for (const [at, id] of ids.entries())
        if (changed[at] === true) await printRow(call.out, [result, id], { id, [result]: true });
        else exitCode = fail(`the queue '${queue.name}' has no failed job '${id}'${refusal}`);
    }
    return exitCode;
  });
}

export const retry: Command = (call) => {
  const hasIds = call.operands.length > 1;
  if (hasIds === (call.options.all === true)) throw invalid('queue retry', 'needs either job ids or --all');
  return changeJobs(call, 'retry', 'retried', ', or an unfinished job has this id');
};

export const remove: Command = (call) => changeJobs(call, 'remove', 'removed');

async function setPaused({ out }: Call, queue: Queue<unknown>, paused: boolean): Promise<void> {
  await (paused ? queue.pause() : queue.resume());
  await printRow(out, [paused ? 'paused' : 'resumed', queue.name], { name: queue.name, paused });
}

export const pause: Command = (call) => {
  const ifMissing = call.options.yes === true ? 'ignore' : 'fail';
  return withQueue(call, ifMissing, (queue) => setPaused(call, queue, true), 'add --yes to pause it anyway');
};

export const resume: Command = (call) => withQueue(call, 'fail', (queue) => setPaused(call, queue, false));
