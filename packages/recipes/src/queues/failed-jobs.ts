import { invalidWrite } from '@coterie/errors';
import { clear, type CallOptions } from '@coterie/kv';
import { inKeyTurn } from '@coterie/kv/parts';
import { callOptions } from '../kernel/arguments.js';
import { unescaped } from '../kernel/names.js';
import { integerIn } from '../kernel/numbers.js';
import { decodeJob, failedPrefix, idKey, priorityOfFailed, resultKey, type QueuePlace } from './job-record.js';
import { decodeOutcome, jsonOrText } from './outcome-record.js';
import { addOperation } from './producer.js';
import { checkJobId, pageJobs, type FailedJobOptions, type FailedJobsOptions } from './queue-options.js';

/** A job that has used up its attempts, or has kept killing its workers. */
export interface FailedJob<T> {
  readonly id: string;
  readonly data: T;
  /** How many attempts threw. */
  readonly attempts: number;
  readonly failedAt: Date;
  /** The last error, as `name: message`, with its code and causes. */
  readonly error: string;
  readonly stack: string | undefined;
  /** The `after` of the next page. It also selects this job for `retry` and `remove`. */
  readonly cursor: string;
}

export async function listFailed<T>(place: QueuePlace, opts: FailedJobsOptions | undefined): Promise<FailedJob<T>[]> {
  const { limit = pageJobs.usual, after = '', ...limits } = callOptions(opts, ['limit', 'after']);
  if (typeof after !== 'string') throw invalidWrite('after', 'must be the cursor of a failed job');
  const prefix = `${place.prefix}failed/`;
  const read = { ...limits, limit: integerIn(limit, 'limit', 1, pageJobs.max) };
  const { entries } = await place.kv.range({ prefix, gt: prefix + after }, read);
  return entries.map(({ key, value }) => {
    const { head, text } = decodeJob(value);
    const cursor = key.slice(prefix.length);
    const failure = { failedAt: new Date(head.failedAt ?? 0), error: head.error ?? '', stack: head.stack };
    const id = unescaped(cursor.split('/')[0]!);
    return { id, data: jsonOrText(text) as T, attempts: head.used ?? 0, ...failure, cursor };
  });
}

/** The prefix of the failed jobs that a call selects, and its limits. */
function selected(place: QueuePlace, id: string, opts: FailedJobOptions | undefined): [string, CallOptions] {
  checkJobId(id);
  const { cursor, ...limits } = callOptions(opts, ['cursor']);
  const all = failedPrefix(place, id);
  const prefix = typeof cursor === 'string' ? `${place.prefix}failed/${cursor}` : '';
  if (cursor !== undefined && !prefix.startsWith(all))
    throw invalidWrite('cursor', 'is not that of a job with this id');
  return [cursor === undefined ? all : prefix, limits];
}

export async function retryFailed(place: QueuePlace, id: string, opts: FailedJobOptions | undefined): Promise<boolean> {
  const [prefix, limits] = selected(place, id, opts);
  const turn = { key: idKey(place, id), limits };
  return inKeyTurn(place.kv, turn, (kv) => addOldestAgain({ ...place, kv }, id, prefix, limits));
}

async function addOldestAgain(place: QueuePlace, id: string, prefix: string, limits: CallOptions): Promise<boolean> {
  const { kv } = place;
  const [entry] = (await kv.range({ prefix }, { ...limits, limit: 1 })).entries;
  if (entry === undefined) return false;
  const { head, text } = decodeJob(entry.value);
  const { attempts, backoffMs, trace } = head;
  const resultMs = place.resultRetentionMs ?? head.resultMs;
  const unique = resultMs === undefined ? head.unique : true;
  const priority = priorityOfFailed(entry.key);
  const job = { id, priority, delayMs: 0, head: { attempts, backoffMs, unique, resultMs, trace }, text };
  const compare = [kv.cmp.modRevision(entry.key, '==', entry.modRevision), kv.cmp.version(idKey(place, id), '==', 0)];
  return (await kv.txn({ compare, success: [kv.op.delete(entry.key), addOperation(place, job)] }, limits)).succeeded;
}

export async function removeFailed(
  place: QueuePlace,
  id: string,
  opts: FailedJobOptions | undefined,
): Promise<boolean> {
  const [prefix, limits] = selected(place, id, opts);
  if ((await clear(place.kv, { prefix }, limits)).deleted === 0) return false;
  // The job is gone, so an error must not claim otherwise. Readers ignore a record without its job.
  await removeRecord(place, id, prefix, limits).catch(() => undefined);
  return true;
}

/** Like its job, the record of a failure may have no TTL. */
async function removeRecord(place: QueuePlace, id: string, removed: string, limits: CallOptions): Promise<void> {
  const record = await place.kv.get(resultKey(place, id), limits);
  const failed = decodeOutcome(record?.value)?.failed;
  if (failed !== undefined && (failedPrefix(place, id) + failed).startsWith(removed))
    await place.kv.delete(record!.key, { ...limits, ifRevision: record!.modRevision });
}
