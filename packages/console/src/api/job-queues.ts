import { invalid } from '@coterie/errors';
import { prefixRange, type BinaryKey } from '@coterie/kv/commands';
import { createQueue, type CoterieQueue, type FailedJobOptions } from '@coterie/recipes';
import { areaOf, keyOf, unescaped, type JobHead } from '@coterie/recipes/layout';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Actions, FailedJob, JobQueue, Page, UnfinishedJob, UnfinishedState } from '../protocol.js';
import { binaryOf, keyTextOf, parseKey, utf8Of } from './bytes-as-text.js';
import { Published, type ActionRoutes, type Call, type Input, type ReadRoutes } from './call.js';
import { fieldText, fieldTexts, rangeFrom, Scanner } from './listing.js';
import { pageOfNamed } from './named-things.js';

type OfQueue = Input<Actions['pause-queue']>;

const unfinishedStates: readonly UnfinishedState[] = ['waiting', 'delayed', 'active'];

const queueOf = (input: OfQueue, { user }: Call): CoterieQueue<unknown> =>
  createQueue(user.kv(input.text('scope')), { name: input.text('queue') });

const prefixOf = (input: OfQueue): BinaryKey =>
  binaryOf(`${input.text('scope')}${keyOf('queue', input.text('queue'))}/`);

const mayWrite = (input: OfQueue, { user }: Call): boolean => user.may('write', prefixRange(prefixOf(input)));

/** `fieldText` would leave a string without its quotes. */
const jsonText = (value: unknown, lengthMax?: number): string =>
  fieldText(typeof value === 'string' ? JSON.stringify(value) : value, lengthMax);

async function summaryOf(queue: CoterieQueue<unknown>, writable: boolean, countMax?: number): Promise<JobQueue> {
  const counts = await queue.counts({ limit: countMax });
  return { name: queue.name, ...counts, paused: await queue.isPaused(), writable, countMax };
}

/** A read of large jobs stops at `limits.readBytes`, so only an empty result proves that the list has ended. */
async function pageOfJobs(
  queue: CoterieQueue<unknown>,
  state: UnfinishedState,
  from: string,
): Promise<Page<UnfinishedJob>> {
  const rows: UnfinishedJob[] = [];
  for (let reads = 0; rows.length <= limits.pageRows && reads < limits.scanBytes / limits.readBytes; reads++) {
    const jobs = await queue.list(state, {
      after: rows.at(-1)?.cursor ?? from,
      limit: limits.pageRows + 1 - rows.length,
    });
    if (jobs.length === 0) return { items: rows };
    for (const { id, priority, attempts, data, cursor } of jobs)
      rows.push({ ...fieldTexts({ id, priority, attempts }), data: jsonText(data), cursor });
  }
  // The last job only shows that there is a next page.
  const items = rows.slice(0, -1);
  return { items, next: items.at(-1)!.cursor };
}

export const queueReads: Pick<ReadRoutes, 'queues' | 'queue' | 'queue-jobs' | 'queue-job' | 'failed-jobs'> = {
  queues: (input, { user }) =>
    pageOfNamed(user, input, [areaOf('queue')], ({ name, key }) => {
      const queue = createQueue(user.kv(input.text('scope')), { name });
      const countMax = input.flag('limitCounts') ? limits.countedJobs : undefined;
      return summaryOf(queue, user.may('write', prefixRange(key)), countMax);
    }),

  queue: async (input, call) => summaryOf(queueOf(input, call), mayWrite(input, call), limits.countedJobs),

  async 'queue-jobs'(input, call) {
    const state = unfinishedStates.find((each) => each === input.text('state'));
    if (state === undefined) throw invalid('state', `must be one of ${unfinishedStates.join(', ')}`);
    return { ...(await pageOfJobs(queueOf(input, call), state, input.text('from'))), writable: mayWrite(input, call) };
  },

  async 'queue-job'(input, call) {
    const job = await queueOf(input, call).get(input.text('name'));
    if (job === undefined) throw new HttpError(404, 'no job has this id: it may have been completed or canceled');
    return {
      state: job.state,
      ...fieldTexts({ attempt: job.attempt, error: job.error }),
      data: jsonText(job.data, limits.jobValueLength),
      progress: jsonText(job.progress, limits.jobValueLength),
      result: jsonText(job.result, limits.jobValueLength),
    };
  },

  // `queue.failed()` would not report whether a page was cut short by the limit on bytes.
  async 'failed-jobs'(input, { user }) {
    const queue = prefixOf(input);
    const prefix = `${queue}failed/`;
    const page = await new Scanner(user).page<JobHead & { data: unknown }, FailedJob>(
      rangeFrom(prefix, parseKey('from', input.text('from'))),
      ({ used = 0, failedAt = 0, error, stack, data }, key) => ({
        cursor: utf8Of(key.slice(prefix.length)),
        key: keyTextOf(key),
        id: unescaped(utf8Of(key.slice(prefix.length)).split('/')[0]!),
        failedAt: typeof failedAt === 'number' ? failedAt : 0,
        ...fieldTexts({ attempts: used, error, stack }),
        data: jsonText(data),
      }),
    );
    return { ...page, writable: user.may('write', prefixRange(queue)) };
  },
};

/** Without this check, a user who may only read would succeed in changing nothing, and be logged as if they had. */
function writableQueueOf(input: OfQueue, call: Call): CoterieQueue<unknown> {
  call.user.rights?.check([{ role: 'write', range: prefixRange(prefixOf(input)) }]);
  return queueOf(input, call);
}

/** Several failed jobs can have one id. */
const rowOf = (input: Input<Actions['retry-job']>): FailedJobOptions => ({ cursor: input.text('cursor') || undefined });

type QueueAction = 'pause-queue' | 'resume-queue' | 'drain-queue' | 'cancel-job' | 'retry-job' | 'remove-job';

export const queueActions: Pick<ActionRoutes, QueueAction> = {
  'pause-queue': async (input, call) => queueOf(input, call).pause(),
  'resume-queue': async (input, call) => queueOf(input, call).resume(),
  async 'drain-queue'(input, call) {
    const delayed = input.flag('delayed');
    const removed = await writableQueueOf(input, call).drain({ delayed });
    return new Published({ removed, delayed });
  },
  async 'cancel-job'(input, call) {
    if (!(await writableQueueOf(input, call).cancel(input.text('name'))))
      throw new HttpError(409, 'no waiting or delayed job has this id: it may have started');
  },
  async 'retry-job'(input, call) {
    if (!(await queueOf(input, call).retry(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id, or an unfinished job has it');
  },
  async 'remove-job'(input, call) {
    if (!(await queueOf(input, call).remove(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id');
  },
};
