import { op, type AnyOp, type CallOptions, type Entry } from '@coterie/kv';
import { jobOrder, jobPriority, parseJobKey } from '@coterie/kv/commands';
import { partlyApplied } from '@coterie/kv/parts';
import { callOptions, checkFlag } from '../kernel/arguments.js';
import { Deadline } from '../kernel/call.js';
import { batchIsRefused } from '../kernel/errors.js';
import { unescaped } from '../kernel/names.js';
import { idKey, revisionOfOrder, type QueuePlace } from './job-record.js';
import { isGenerated } from './producer.js';

/** Options of a queue's `drain`. `timeoutMs` applies to the whole call. */
export interface QueueDrainOptions extends CallOptions {
  /** Also removes the delayed jobs, including those that wait for their next attempt. Default false. */
  delayed?: boolean | undefined;
}

type StoredJob = Pick<Entry, 'key' | 'modRevision'>;

const pageKeys = 1_000;
/** Jobs of the largest size then take 25 MiB of one revision, which is less than a worker's claim can. */
const batchJobsMax = 100;

export async function drainJobs(place: QueuePlace, opts: QueueDrainOptions | undefined): Promise<number> {
  const { delayed = false, ...limits } = callOptions(opts, ['delayed']);
  checkFlag(delayed, 'delayed');
  const call = new Deadline(limits, place.clock);
  // A transaction takes its place among the caller's writes. A plain read could miss an `add` that was not awaited.
  const { revision } = await place.kv.txn({ success: [] }, call.rest()).catch((error: unknown) => partly(error, 0));
  const drain = new Drain(place, call, revision, delayed);
  try {
    // Delayed jobs first: one that becomes due meanwhile is then found among the waiting ones.
    if (delayed) await drain.empty('delayed');
    await drain.empty('waiting');
  } catch (error) {
    partly(error, drain.removed);
  }
  return drain.removed;
}

/**
 * Removes the jobs that a queue had at one revision.
 *
 * It reads the current keys, because its own deletes can push that revision out of the history. It deletes job by job,
 * because a range delete would leave their ids in use.
 */
class Drain {
  removed = 0;
  readonly #place: QueuePlace;
  readonly #call: Deadline;
  readonly #start: number;
  readonly #includesDelayed: boolean;
  #batchJobs = batchJobsMax;

  constructor(place: QueuePlace, call: Deadline, start: number, includesDelayed: boolean) {
    this.#place = place;
    this.#call = call;
    this.#start = start;
    this.#includesDelayed = includesDelayed;
  }

  /**
   * Goes from the last job to the first, so that a worker meanwhile runs the first jobs without skipping any.
   * No producer can prolong it: it skips the new jobs of each priority, and ends at the key that is first now.
   */
  async empty(state: 'waiting' | 'delayed'): Promise<void> {
    const { kv } = this.#place;
    const prefix = `${this.#place.prefix}${state}/`;
    const first = await kv.range({ prefix }, { ...this.#call.rest(), keysOnly: true, limit: 1 });
    const gte = first.entries[0]?.key;
    if (gte === undefined) return;
    for (let lt: string | undefined; ;) {
      const page = { ...this.#call.rest(), keysOnly: true, reverse: true, limit: pageKeys } as const;
      const { entries, more } = await kv.range({ prefix, gte, lt }, page);
      await this.#remove(entries.filter((entry) => this.#isSelected(entry)));
      if (!more) return;
      lt = this.#endOfNextPage(entries.at(-1)!, prefix);
    }
  }

  /** A delayed job that has become due is written again, but keeps the revision of its `add` in its key. */
  #isSelected({ key, modRevision }: StoredJob): boolean {
    if (modRevision <= this.#start) return true;
    const job = parseJobKey(key);
    return this.#includesDelayed && job !== undefined && revisionOfOrder(job.order) <= this.#start;
  }

  /** The jobs of one priority sort by age, so the new ones are together at its end. */
  #endOfNextPage({ key, modRevision }: StoredJob, prefix: string): string {
    const job = parseJobKey(key);
    const isNew = job !== undefined && Math.min(modRevision, revisionOfOrder(job.order)) > this.#start;
    return isNew ? prefix + jobOrder(jobPriority(job.order), this.#start + 1) : key;
  }

  async #remove(jobs: StoredJob[]): Promise<void> {
    while (jobs.length > 0) {
      const success = jobs.slice(0, this.#batchJobs).map((job) => this.#removal(job));
      try {
        const { results } = await this.#place.kv.txn({ success }, this.#call.rest());
        this.removed += results.filter((result) => (result as { succeeded: boolean }).succeeded).length;
        jobs.splice(0, success.length);
      } catch (error) {
        // Keys are long, or the application has lowered its limits.
        if (!batchIsRefused(error) || success.length === 1) throw error;
        this.#batchJobs = success.length >> 1;
      }
    }
  }

  /** Does nothing if the job was claimed or canceled since it was read. Its id may belong to another job by then. */
  #removal({ key, modRevision }: StoredJob): AnyOp {
    const { kv } = this.#place;
    const compare = [kv.cmp.modRevision(key, '==', modRevision)];
    return op.txn({ compare, success: [kv.op.delete(key), ...this.#freeId(key)] });
  }

  #freeId(key: string): AnyOp[] {
    const job = parseJobKey(key);
    if (job === undefined) return [];
    const { kv } = this.#place;
    const taken = idKey(this.#place, unescaped(job.id));
    const success = [kv.op.delete(taken)];
    if (!isGenerated(job.id)) return success;
    // A generated id need not be in the index, and the application may then have given it to a second job.
    return [op.txn({ compare: [kv.cmp.modRevision(taken, '==', revisionOfOrder(job.order))], success })];
  }
}

function partly(error: unknown, removed: number): never {
  throw partlyApplied(error, removed > 0, `drain failed after it had removed at least ${removed} jobs`);
}
