import { op, type CallOptions } from '@coterie/kv';
import { jobKey } from '@coterie/kv/commands';
import { inKeyTurn } from '@coterie/kv/parts';
import { callOptions } from '../kernel/arguments.js';
import { findJob } from './find-job.js';
import { idKey, type QueuePlace } from './job-record.js';
import { isGenerated } from './producer.js';
import { checkJobId } from './queue-options.js';

const cancelable = ['delayed', 'waiting'] as const;

/**
 * Deletes a waiting or delayed job.
 *
 * @param order spares a later job with the same id. It is part of the keys that the transaction compares.
 */
export async function cancelJob(place: QueuePlace, id: string, opts?: CallOptions, order?: string): Promise<boolean> {
  checkJobId(id);
  const limits = callOptions(opts);
  const turn = { key: idKey(place, id), limits };
  return inKeyTurn(place.kv, turn, (kv) => findAndDelete({ ...place, kv }, id, limits, order));
}

async function findAndDelete(place: QueuePlace, id: string, limits: CallOptions, order?: string): Promise<boolean> {
  const { kv } = place;
  const own = idKey(place, id);
  const { entries, revision } = await kv.range({ gte: own, lte: own }, limits);
  const [taken] = entries;
  if (taken === undefined && !isGenerated(id)) return false;
  const job = await findJob(place, id, taken, { ...limits, revision });
  if (job === undefined) {
    // The job was deleted by hand, and its id would stay in use for ever.
    if (taken !== undefined) await kv.delete(own, { ...limits, ifRevision: taken.modRevision });
    return false;
  }
  if (order !== undefined && job.order !== order) return false;
  const freeId = taken === undefined ? [] : [kv.op.delete(own)];
  // A delayed job may have started to wait meanwhile.
  const success = cancelable
    .map((each) => jobKey({ ...job, state: each }))
    .map((key) => op.txn({ compare: [kv.cmp.version(key, '>', 0)], success: [kv.op.delete(key), ...freeId] }));
  return (await kv.txn({ success }, limits)).results.some(({ succeeded }) => succeeded);
}
