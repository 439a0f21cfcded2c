import { invalidWrite } from '@coterie/errors';
import type { CallOptions, Entry } from '@coterie/kv';
import { jobPriority, parseJobKey, replicatedLimits, type JobState } from '@coterie/kv/commands';
import { callOptions } from '../kernel/arguments.js';
import { areaOf, unescaped } from '../kernel/names.js';
import { integerIn } from '../kernel/numbers.js';
import { decodeJob, type QueuePlace } from './job-record.js';
import { jsonOrText } from './outcome-record.js';
import { pageJobs } from './queue-options.js';

/** The states that a queue's `list` takes. A job that waits for its next attempt is `'delayed'` until that is due. */
export type QueueListState = 'waiting' | 'delayed' | 'active';

/** Options of a queue's `list`. */
export interface QueueListOptions extends CallOptions {
  /** Default 100, at most 200. */
  limit?: number | undefined;
  /** The `cursor` of the previous page's last job. That job need not exist any more. */
  after?: string | undefined;
}

/** An unfinished job, as a queue's `list` returns it. */
export interface ListedJob<T> {
  readonly id: string;
  readonly data: T;
  readonly priority: number;
  /** How many attempts threw. A running attempt is not included. */
  readonly attempts: number;
  /** The `after` of the next page of this queue and state. It is safe in a URL. */
  readonly cursor: string;
}

const storedStates = new Map<unknown, JobState>([
  ['waiting', 'waiting'],
  ['delayed', 'delayed'],
  ['active', 'running'],
]);
const area = areaOf('queue');

export async function listJobs<T>(
  place: QueuePlace,
  state: QueueListState,
  opts: QueueListOptions | undefined,
): Promise<ListedJob<T>[]> {
  return (await listStoredJobs<T>(place, state, opts)).map(({ entry, ...job }) => job);
}

/** A page of jobs, each with the entry that it was read from. */
export async function listStoredJobs<T>(
  place: QueuePlace,
  state: QueueListState,
  opts: QueueListOptions | undefined,
): Promise<(ListedJob<T> & { readonly entry: Entry })[]> {
  const stored = storedStates.get(state);
  if (stored === undefined)
    throw invalidWrite('state', "must be 'waiting', 'delayed' or 'active'; failed() lists the failed jobs");
  const { limit = pageJobs.usual, after = '', ...limits } = callOptions(opts, ['limit', 'after']);
  const prefix = `${place.prefix}${stored}/`;
  const gt = after === '' ? undefined : keyAt(after);
  if (gt?.startsWith(prefix) === false)
    throw invalidWrite('after', `must be a cursor from list('${state}') of this queue`);
  const read = { ...limits, limit: integerIn(limit, 'limit', 1, pageJobs.max) };
  const { entries } = await place.kv.range({ prefix, gt }, read);
  return entries.map((entry) => {
    const { key, value } = entry;
    const job = parseJobKey(key);
    const { head, text } = decodeJob(value);
    return {
      // Only a plain put can have stored another key. A worker gives it the same id.
      id: job === undefined ? `?${key.slice(prefix.length)}` : unescaped(job.id),
      data: jsonOrText(text) as T,
      priority: job === undefined ? 0 : jobPriority(job.order),
      attempts: head.used ?? 0,
      cursor: cursorOf(key),
      entry,
    };
  });
}

/** It includes the queue and the state, so that a cursor of another list is refused instead of skipping jobs. */
const cursorOf = (key: string): string => Buffer.from(key.slice(area.length)).toString('base64url');

/** The key of a cursor, or an empty string for any other value. */
function keyAt(cursor: unknown): string {
  if (typeof cursor !== 'string') return '';
  const key = area + Buffer.from(cursor, 'base64url').toString();
  // Decoding skips what is not base64.
  return cursorOf(key) === cursor && Buffer.byteLength(key) <= replicatedLimits.keyBytes ? key : '';
}
