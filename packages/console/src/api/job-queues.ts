import { prefixRange } from '@coterie/kv/commands';
import { createQueue, type FailedJobOptions, type Queue } from '@coterie/recipes';
import { areaOf, keyOf, unescaped, type JobHead } from '@coterie/recipes/layout';
import { HttpError } from '../http/http-error.js';
import type { Actions, FailedJob } from '../protocol.js';
import { binaryOf, keyTextOf, parseKey, utf8Of } from './bytes-as-text.js';
import type { ActionRoutes, Call, Input, ReadRoutes } from './call.js';
import { fieldTexts, rangeFrom, Scanner } from './listing.js';
import { pageOfNamed } from './named-things.js';

export const queueReads: Pick<ReadRoutes, 'queues' | 'failed-jobs'> = {
  queues: (input, { user }) =>
    pageOfNamed(user, input, [areaOf('queue')], async ({ name, key }) => {
      const queue = createQueue(user.kv(input.text('scope')), { name });
      const writable = user.may('write', prefixRange(key));
      return { name, ...(await queue.counts()), paused: await queue.isPaused(), writable };
    }),

  // `queue.failed()` would not report whether a page was cut short by the limit on bytes.
  async 'failed-jobs'(input, { user }) {
    const queue = binaryOf(`${input.text('scope')}${keyOf('queue', input.text('queue'))}/`);
    const prefix = `${queue}failed/`;
    const page = await new Scanner(user).page<JobHead & { data: unknown }, FailedJob>(
      rangeFrom(prefix, parseKey('from', input.text('from'))),
      ({ used = 0, failedAt = 0, error, stack, data }, key) => ({
        cursor: utf8Of(key.slice(prefix.length)),
        key: keyTextOf(key),
        id: unescaped(utf8Of(key.slice(prefix.length)).split('/')[0]!),
        failedAt: typeof failedAt === 'number' ? failedAt : 0,
        ...fieldTexts({ attempts: used, error, stack, data: typeof data === 'string' ? JSON.stringify(data) : data }),
      }),
    );
    return { ...page, writable: user.may('write', prefixRange(queue)) };
  },
};

const queueOf = (input: Input<Actions['pause-queue']>, { user }: Call): Queue<unknown> =>
  createQueue(user.kv(input.text('scope')), { name: input.text('queue') });

/** Several failed jobs can have one id. */
const rowOf = (input: Input<Actions['retry-job']>): FailedJobOptions => ({ cursor: input.text('cursor') || undefined });

export const queueActions: Pick<ActionRoutes, 'pause-queue' | 'resume-queue' | 'retry-job' | 'remove-job'> = {
  'pause-queue': async (input, call) => queueOf(input, call).pause(),
  'resume-queue': async (input, call) => queueOf(input, call).resume(),
  async 'retry-job'(input, call) {
    if (!(await queueOf(input, call).retry(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id, or an unfinished job has it');
  },
  async 'remove-job'(input, call) {
    if (!(await queueOf(input, call).remove(input.text('name'), rowOf(input))))
      throw new HttpError(409, 'no failed job has this id');
  },
};
