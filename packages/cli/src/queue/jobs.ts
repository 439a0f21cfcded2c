import type { Queue } from '@coterie/recipes';
import type { Call, Command } from '../command.js';
import { exitCodes, fail } from '../errors.js';
import type { Output } from '../output.js';
import { numberOption } from '../quantities.js';
import { escapeControlsAndMarks } from '../text-encoding.js';
import { dataLengthMax, pageJobs, withQueue } from './named-queue.js';

/** Characters of each value that `show` prints as text. */
const shownLengthMax = 10_000;
/** The preview of a drain counts no further, so that it is quick. */
const previewJobsMax = 10_000;

/** Prints columns separated by tabs, or `value` as JSON. */
async function print(out: Output, columns: readonly (string | number)[], value: unknown): Promise<void> {
  const fields = out.json ? [JSON.stringify(value)] : columns.map(String);
  await out.write(`${fields.map(escapeControlsAndMarks).join('\t')}\n`);
}

/** The start of a value as JSON, without half a character at its end. */
function excerptOf(value: unknown, lengthMax: number): string {
  const json = JSON.stringify(value);
  return json.length > lengthMax ? `${json.slice(0, lengthMax).replace(/\p{Surrogate}$/u, '')}…` : json;
}

const noJob = ({ name }: Queue<unknown>, kind: string, id: string): number =>
  fail(escapeControlsAndMarks(`the queue '${name}' has no ${kind} '${id}'`));

function listJobs(call: Call, state: 'waiting' | 'delayed' | 'active'): Promise<number> {
  let remaining = numberOption(call.options, 'limit') ?? Infinity;
  return withQueue(call, 'warn', async (queue) => {
    let after: string | undefined;
    while (remaining > 0 && !call.out.closed.aborted) {
      const jobs = await queue.list(state, { after, limit: Math.min(remaining, pageJobs) });
      if (jobs.length === 0) break;
      for (const { cursor, ...job } of jobs) {
        await print(call.out, [job.id, job.priority, job.attempts, excerptOf(job.data, dataLengthMax)], job);
        after = cursor;
      }
      remaining -= jobs.length;
    }
  });
}

export const waiting: Command = (call) => listJobs(call, 'waiting');
export const delayed: Command = (call) => listJobs(call, 'delayed');
export const active: Command = (call) => listJobs(call, 'active');

export const show: Command = (call) =>
  withQueue(call, 'fail', async (queue) => {
    const { out } = call;
    const id = call.operands[1]!;
    const job = await queue.get(id);
    if (job === undefined) return noJob(queue, 'job', id);
    const { state, attempt, ...values } = job;
    const excerpts = Object.entries(values)
      .filter(([, value]) => value !== undefined)
      .map(([name, value]) => [name, excerptOf(value, shownLengthMax)]);
    if (out.json) await print(out, [], { id, ...job });
    else
      for (const line of [['id', id], ['state', state], ['attempt', attempt], ...excerpts]) await print(out, line, {});
    return exitCodes.success;
  });

/** A refused id does not stop the others. */
export const cancel: Command = (call) =>
  withQueue(call, 'fail', async (queue) => {
    let exitCode: number = exitCodes.success;
    for (const id of new Set(call.operands.slice(1)))
      if (await queue.cancel(id)) await print(call.out, ['canceled', id], { id, canceled: true });
      else exitCode = noJob(queue, 'waiting or delayed job', id);
    return exitCode;
  });

async function previewDrain(queue: Queue<unknown>, withDelayed: boolean): Promise<number> {
  const counts = await queue.counts({ limit: previewJobsMax });
  const amountOf = (state: 'waiting' | 'delayed'): string =>
    `${counts[state]}${counts[state] < previewJobsMax ? '' : ' or more'} ${state}`;
  const jobs = withDelayed ? `${amountOf('waiting')} and ${amountOf('delayed')}` : amountOf('waiting');
  const hint = withDelayed || counts.delayed === 0 ? '' : `, and --delayed for its ${amountOf('delayed')} jobs`;
  const message = `nothing was removed; add --yes to delete the ${jobs} jobs of the queue '${queue.name}'${hint}`;
  return fail(escapeControlsAndMarks(message));
}

export const drain: Command = (call) => {
  const confirmed = call.options.yes === true;
  const withDelayed = call.options.delayed === true;
  return withQueue(call, confirmed ? 'warn' : 'fail', async (queue) => {
    if (!confirmed) return previewDrain(queue, withDelayed);
    const removed = await queue.drain({ delayed: withDelayed });
    await print(call.out, [`removed ${removed}`], { name: queue.name, removed });
    return exitCodes.success;
  });
};
