import { op, type CallOptions, type GetOptions, type Kv, type Range } from '@coterie/kv';
import { jobKey, jobOrder, parseJobKey, type JobKey } from '@coterie/kv/commands';
import { callOptions } from '../kernel/arguments.js';
import { escaped } from '../kernel/names.js';
import { idKey, type QueuePlace } from './job-record.js';
import { isGenerated } from './producer.js';
import { checkJobId } from './queue-options.js';

const cancelable = ['delayed', 'waiting'] as const;
const pageKeys = 1_000;

export async function cancelJob(place: QueuePlace, id: string, opts: CallOptions | undefined): Promise<boolean> {
  checkJobId(id);
  const [{ kv, prefix }, limits, own] = [place, callOptions(opts), idKey(place, id)];
  const { entries, revision } = await kv.range({ gte: own, lte: own }, limits);
  const [taken] = entries;
  if (taken === undefined && !isGenerated(id)) return false;
  for (const state of ['running', ...cancelable]) {
    const folder = `${prefix}${state}/`;
    // An id's key tells the priority and the revision of its job. A generated id has none, so it is searched for.
    const [gte, lt] = [0, 1].map((more) => taken && folder + jobOrder(Number(taken.value), taken.modRevision + more));
    const job = await findJob(kv, { prefix: folder, gte, lt }, escaped(id), { ...limits, revision });
    if (job === undefined) continue;
    const freeId = taken === undefined ? [] : [kv.op.delete(own)];
    // A delayed job may have started to wait meanwhile.
    const success = cancelable
      .map((each) => jobKey({ ...job, state: each }))
      .map((key) => op.txn({ compare: [kv.cmp.version(key, '>', 0)], success: [kv.op.delete(key), ...freeId] }));
    return (await kv.txn({ success }, limits)).results.some(({ succeeded }) => succeeded);
  }
  // The job was deleted by hand, and its id would stay in use for ever.
  if (taken !== undefined) await kv.delete(own, { ...limits, ifRevision: taken.modRevision });
  return false;
}

async function findJob(kv: Kv, range: Range, id: string, read: GetOptions): Promise<JobKey | undefined> {
  for (let rest = range; ;) {
    const { entries, more } = await kv.range(rest, { ...read, keysOnly: true, limit: pageKeys });
    const job = entries.map(({ key }) => parseJobKey(key)).find((each) => each?.id === id);
    if (job !== undefined || !more) return job;
    rest = { ...range, gte: `${entries.at(-1)!.key}\0` } as Range;
  }
}
