import { invalid } from '@coterie/errors';
import type { Entry } from '@coterie/kv';
import { parseJobKey, prefixRange, type BinaryKey } from '@coterie/kv/commands';
import { createQueue, type Queue, type FailedJobOptions } from '@coterie/recipes';
import { areaOf, cancelJob, decodeJob, failedStatus, getStoredJob, keyOf } from '@coterie/recipes/layout';
import { listStoredJobs, queuePlaceOf, unescaped, type JobHead, type QueuePlace } from '@coterie/recipes/layout';
import { HttpError } from '../http/http-error.js';
import { limits } from '../limits.js';
import type { Actions, FailedJob, JobDelay, JobQueue, Page, UnfinishedJob, UnfinishedState } from '../protocol.js';
import { binaryOf, parseKey, utf8Of } from './bytes-as-text.js';
import { Published, type ActionRoutes, type Call, type Input, type ReadRoutes } from './call.js';
import { leaseOf } from './leases.js';
import { fieldText, fieldTexts, rangeFrom, Scanner } from './listing.js';
import { pageOfNamed } from './named-things.js';

type OfQueue = Input<Actions['pause-queue']>;

const unfinishedStates: readonly UnfinishedState[] = ['waiting', 'delayed', 'active'];

const queueOf = (input: OfQueue, { user }: Call): Queue<unknown> =>
  createQueue(user.kv(input.text('scope')), { name: input.text('queue') });

const placeOf = (input: OfQueue, { user }: Call): QueuePlace =>
  queuePlaceOf(user.kv(input.text('scope')), { name: input.text('queue') });

const failedFolderOf = ({ prefix }: QueuePlace): string => `${prefix}failed/`;

const prefixOf = (input: OfQueue): BinaryKey =>
  binaryOf(`${input.text('scope')}${keyOf('queue', input.text('queue'))}/`);

const mayWrite = (input: OfQueue, { user }: Call): boolean => user.may('write', prefixRange(prefixOf(input)));

/** `fieldText` would leave a string without its quotes. */
const jsonText = (value: unknown, lengthMax?: number): string =>
  fieldText(typeof value === 'string' ? JSON.stringify(value) : value, lengthMax);

async function summaryOf(queue: Queue<unknown>, writable: boolean, countMax?: number): Promise<JobQueue> {
  const counts = await queue.counts({ limit: countMax });
  return { name: queue.name, ...counts, paused: await queue.isPaused(), writable, countMax };
}

/** What selects this very job in an action: the order of an unfinished job, or the cursor of a failed one. */
const refOf = (place: QueuePlace, { key }: Entry): string =>
  parseJobKey(key)?.order ?? key.slice(failedFolderOf(place).length);

/** A job's delay is the TTL of its key. */
async function delayOf(call: Call, state: string, entry: Entry | undefined): Promise<JobDelay> {
  const lease = state === 'delayed' ? await leaseOf(call, entry?.lease) : undefined;
  return { lastError: fieldText(entry && decodeJob(entry.value).head.lastError), dueInMs: lease?.remainingMs };
}

/** A read of large jobs stops at `limits.readBytes`, so only an empty result proves that the list has ended. */
async function pageOfJobs(
  call: Call,
  place: QueuePlace,
  state: UnfinishedState,
  from: string,
): Promise<Page<UnfinishedJob>> {
  const rows: UnfinishedJob[] = [];
  for (let reads = 0; rows.length <= limits.pageRows && reads < limits.scanBytes / limits.readBytes; reads++) {
    const jobs = await listStoredJobs(place, state, {
      after: rows.at(-1)?.cursor ?? from,
      limit: limits.pageRows + 1 - rows.length,
    });
    if (jobs.length === 0) return { items: rows };
    const loading = jobs.map(async ({ id, priority, attempts, data, cursor, entry }) => ({
      ...fieldTexts({ id, priority, attempts }),
      ...(await delayOf(call, state, entry)),
      ref: refOf(place, entry),
      data: jsonText(data),
      cursor,
    }));
    rows.push(...(await Promise.all(loading)));
  }
  // The last job only shows that there is a next page.
  const items = rows.slice(0, -1);
  return { items, next: items.at(-1)!.cursor };
}

/** A pasted id often has spaces around it, but a real one may have them too. */
async function jobOf(place: QueuePlace, typed: string, failedRef: string) {
  for (const id of new Set([typed, typed.trim() || typed])) {
    const job = await (failedRef === ''
      ? getStoredJob(place, id)
      : failedStatus(place, failedFolderOf(place) + failedRef, {}));
    if (job !== undefined) return { ...job, id };
  }
  throw new HttpError(404, 'no job has this id: it may have been completed or canceled');
}

export const queueReads: Pick<ReadRoutes, 'queues' | 'queue' | 'queue-jobs' | 'queue-job' | 'failed-jobs'> = {
  queues: (input, { user }) =>
    pageOfNamed(user, input, [areaOf('queue')], ({ name, key }) => {
      const queue = createQueue(user.kv(input.text('scope')), { name });
      const countMax = input.flag('limitCounts') ? limits.countedJobs : undefined;
      return summaryOf(queue, user.may('write', prefixRange(key)), countMax);
    }),

  async queue(input, call) {
    const summary = await summaryOf(queueOf(input, call), mayWrite(input, call), limits.countedJobs);
    const { entries } = await call.user.read(prefixRange(prefixOf(input)), { limit: 1, keysOnly: true });
    return { ...summary, exists: entries.length > 0 };
  },

  async 'queue-jobs'(input, call) {
    const state = unfinishedStates.find((each) => each === input.text('state'));
    if (state === undefined) throw invalid('state', `must be one of ${unfinishedStates.join(', ')}`);
    const page = await pageOfJobs(call, placeOf(input, call), state, input.text('from'));
    return { ...page, writable: mayWrite(input, call) };
  },

  async 'queue-job'(input, call) {
    const place = placeOf(input, call);
    const { id, state, entry, ...job } = await jobOf(place, input.text('name'), input.text('failedRef'));
    return {
      id,
      ref: entry === undefined ? '' : refOf(place, entry),
      state,
      writable: mayWrite(input, call),
      ...(await delayOf(call, state, entry)),
      attempt: fieldText(job.attempt),
      error: fieldText(job.error, limits.jobValueLength),
      stack: fieldText(entry && decodeJob(entry.value).head.stack, limits.jobValueLength),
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
      ({ used = 0, failedAt = 0, error, data }, key) => ({
        ref: utf8Of(key.slice(prefix.length)),
        id: unescaped(utf8Of(key.slice(prefix.length)).split('/')[0]!),
        failedAt: typeof failedAt === 'number' ? failedAt : 0,
        ...fieldTexts({ attempts: used, error }),
        data: jsonText(data),
      }),
    );
    return { ...page, writable: user.may('write', prefixRange(queue)) };
  },
};

/** Without this check, a user who may only read would succeed in changing nothing, and be logged as if they had. */
function checkWritable(input: OfQueue, { user }: Call): void {
  user.rights?.check([{ role: 'write', range: prefixRange(prefixOf(input)) }]);
}

/** Several failed jobs can have one id, and without a cursor `remove` would delete them all. */
function rowOf(input: Input<Actions['retry-job']>): FailedJobOptions {
  if (input.text('ref') === '') throw invalid('ref', 'is missing: reload the page');
  return { cursor: input.text('ref') };
}

type QueueAction = 'pause-queue' | 'resume-queue' | 'drain-queue' | 'cancel-job' | 'retry-job' | 'remove-job';

export const queueActions: Pick<ActionRoutes, QueueAction> = {
  'pause-queue': async (input, call) => queueOf(input, call).pause(),
  'resume-queue': async (input, call) => queueOf(input, call).resume(),
  async 'drain-queue'(input, call) {
    const delayed = input.flag('delayed');
    checkWritable(input, call);
    const removed = await queueOf(input, call).drain({ delayed });
    return new Published({ removed, delayed });
  },
  async 'cancel-job'(input, call) {
    checkWritable(input, call);
    if (!(await cancelJob(placeOf(input, call), input.text('name'), {}, input.text('ref') || undefined)))
      throw new HttpError(409, 'this job has started, was deleted, or was replaced by another with its id');
  },
  async 'retry-job'(input, call) {
    checkWritable(input, call);
    if (!(await queueOf(input, call).retry(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id, or an unfinished job has it');
  },
  async 'remove-job'(input, call) {
    checkWritable(input, call);
    if (!(await queueOf(input, call).remove(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id');
  },
};
