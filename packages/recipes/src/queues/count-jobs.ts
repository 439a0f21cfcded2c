import type { CallOptions, GetOptions, Kv } from '@coterie/kv';
import { callOptions } from '../kernel/arguments.js';
import { checkInteger } from '../kernel/numbers.js';
import type { QueuePlace } from './job-record.js';

/** The number of jobs in each state, at one revision. */
export interface QueueCounts {
  readonly waiting: number;
  /** Includes jobs that wait for their next attempt. */
  readonly delayed: number;
  readonly active: number;
  readonly failed: number;
}

/** Options of a queue's `counts`. */
export interface QueueCountsOptions extends CallOptions {
  /** Stops counting each state at this number, so a state may have more jobs. By default, all jobs are counted. */
  limit?: number | undefined;
}

interface Counted {
  readonly count: number;
  readonly revision: number;
}

const pageKeys = 1_000;

export async function countJobs(place: QueuePlace, opts: QueueCountsOptions | undefined): Promise<QueueCounts> {
  const { kv, meter } = place;
  const { limit, ...limits } = callOptions(opts, ['limit']);
  if (limit !== undefined) checkInteger('limit', limit, 1);
  const count = (state: string, revision?: number): Promise<Counted> => {
    const prefix = `${place.prefix}${state}/`;
    const read = { ...limits, revision };
    return limit === undefined
      ? kv.range({ prefix }, { ...read, countOnly: true })
      : countUpTo(kv, prefix, limit, read);
  };
  const { count: active, revision } = await count('running');
  const others = await Promise.all(['waiting', 'delayed', 'failed'].map((state) => count(state, revision)));
  const [waiting, delayed, failed] = others.map((each) => each.count) as [number, number, number];
  const counts = { waiting, delayed, active, failed };
  // A dashboard's limited count would hide a backlog from the metrics.
  if (limit === undefined) meter.recordCounts(place.namespace, { ...counts }, revision, place.clock.now());
  return counts;
}

/** Reads keys, because the store's `countOnly` has no limit. */
async function countUpTo(kv: Kv, prefix: string, limit: number, read: GetOptions): Promise<Counted> {
  let count = 0;
  let revision = read.revision;
  let gt: string | undefined;
  for (;;) {
    const size = Math.min(pageKeys, limit - count);
    const page = await kv.range({ prefix, gt }, { ...read, revision, keysOnly: true, limit: size });
    count += page.entries.length;
    revision ??= page.revision;
    if (!page.more || count === limit) return { count, revision };
    gt = page.entries.at(-1)!.key;
  }
}
