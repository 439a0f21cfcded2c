import { op, type CallOptions } from '@coterie/kv';
import { jobKey, jobOrder, parseJobKey } from '@coterie/kv/commands';
import { callOptions } from '../kernel/arguments.js';
import { escaped } from '../kernel/names.js';
import { idKey, type QueuePlace } from './job-record.js';
import { checkJobId } from './queue-options.js';

/** A delayed job may start to wait at any time, so that state comes second. */
const states = ['delayed', 'waiting'] as const;

export async function cancelJob(place: QueuePlace, id: string, opts: CallOptions | undefined): Promise<boolean> {
  checkJobId(id);
  const [{ kv, prefix }, limits] = [place, callOptions(opts)];
  const taken = await kv.get(idKey(place, id), limits);
  if (taken === undefined) return false;
  // The job is among those that the same revision added with the same priority.
  const orderAt = (revision: number): string => jobOrder(Number(taken.value), revision);
  for (const state of states) {
    const [gte, lt] = [0, 1].map((more) => `${prefix}${state}/${orderAt(taken.modRevision + more)}`);
    const { entries } = await kv.range({ gte, lt }, { ...limits, keysOnly: true });
    const job = entries.map(({ key }) => parseJobKey(key)).find((each) => each?.id === escaped(id));
    if (job === undefined) continue;
    const success = states
      .map((each) => jobKey({ ...job, state: each }))
      .map((key) =>
        op.txn({ compare: [kv.cmp.version(key, '>', 0)], success: [key, taken.key].map((each) => kv.op.delete(each)) }),
      );
    return (await kv.txn({ success }, limits)).results.some(({ succeeded }) => succeeded);
  }
  return false;
}
