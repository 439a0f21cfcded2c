import { op, type CallOptions, type Kv, type Range } from '@coterie/kv';
import { jobKey, jobOrder, parseJobKey, type JobKey } from '@coterie/kv/commands';
import { callOptions } from '../kernel/arguments.js';
import { escaped } from '../kernel/names.js';
import { idKey, type QueuePlace } from './job-record.js';
import { isGenerated } from './producer.js';
import { checkJobId } from './queue-options.js';

/** A delayed job may start to wait at any time, so that state comes second. */
const states = ['delayed', 'waiting'] as const;
const pageKeys = 1_000;

export async function cancelJob(place: QueuePlace, id: string, opts: CallOptions | undefined): Promise<boolean> {
  checkJobId(id);
  const [{ kv, prefix }, limits] = [place, callOptions(opts)];
  const taken = await kv.get(idKey(place, id), limits);
  if (taken === undefined && !isGenerated(id)) return false;
  for (const state of states) {
    const folder = `${prefix}${state}/`;
    // An id's key tells the priority and the revision of its job. A generated id has none, so it is searched for.
    const [gte, lt] = [0, 1].map((more) => taken && folder + jobOrder(Number(taken.value), taken.modRevision + more));
    const job = await findJob(kv, { prefix: folder, gte, lt }, escaped(id), limits);
    if (job === undefined) continue;
    const freeId = taken === undefined ? [] : [kv.op.delete(taken.key)];
    const success = states
      .map((each) => jobKey({ ...job, state: each }))
      .map((key) => op.txn({ compare: [kv.cmp.version(key, '>', 0)], success: [kv.op.delete(key), ...freeId] }));
    return (await kv.txn({ success }, limits)).results.some(({ succeeded }) => succeeded);
  }
  return false;
}

async function findJob(kv: Kv, range: Range, id: string, limits: CallOptions): Promise<JobKey | undefined> {
  for (let rest = range; ;) {
    const { entries, more } = await kv.range(rest, { ...limits, keysOnly: true, limit: pageKeys });
    const job = entries.map(({ key }) => parseJobKey(key)).find((each) => each?.id === id);
    if (job !== undefined || !more) return job;
    rest = { ...range, gte: `${entries.at(-1)!.key}\0` } as Range;
  }
}
