import type { Entry, GetOptions, Kv, Range } from '@coterie/kv';
import { jobOrder, parseJobKey, type JobKey } from '@coterie/kv/commands';
import { escaped } from '../kernel/names.js';
import type { QueuePlace } from './job-record.js';

const pageKeys = 1_000;

/**
 * Finds an unfinished job.
 *
 * @param taken the id's entry in `ids/`, which has the priority and the revision of its job. Without it, the whole
 *   queue is searched.
 * @param read has the revision at which `taken` was read
 */
export async function findJob(
  { kv, prefix }: QueuePlace,
  id: string,
  taken: Entry | undefined,
  read: GetOptions,
): Promise<JobKey | undefined> {
  for (const state of ['running', 'delayed', 'waiting']) {
    const folder = `${prefix}${state}/`;
    const [gte, lt] = [0, 1].map((more) => taken && folder + jobOrder(Number(taken.value), taken.modRevision + more));
    const job = await findIn(kv, { prefix: folder, gte, lt }, escaped(id), read);
    if (job !== undefined) return job;
  }
  return undefined;
}

async function findIn(kv: Kv, range: Range, id: string, read: GetOptions): Promise<JobKey | undefined> {
  for (let rest = range; ;) {
    const { entries, more } = await kv.range(rest, { ...read, keysOnly: true, limit: pageKeys });
    const job = entries.map(({ key }) => parseJobKey(key)).find((each) => each?.id === id);
    if (job !== undefined || !more) return job;
    rest = { ...range, gte: `${entries.at(-1)!.key}\0` } as Range;
  }
}
