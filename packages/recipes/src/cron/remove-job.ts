import type { AnyKv, CallOptions } from '@coterie/kv';
import { partlyApplied } from '@coterie/kv/parts';
import { Call } from '../kernel/call.js';
import { storeIsFull } from '../kernel/errors.js';
import { readQueue, ticketsOf } from '../kernel/queue.js';
import type { Sessions } from '../kernel/sessions.js';
import { evict } from '../locks/release.js';
import { placeOfJob } from './job-place.js';
import { removedState, type JobState } from './job-state.js';
import { localJob } from './local-jobs.js';
import { RunHistory } from './run-history.js';

/** The most runs that one write stops. */
const stoppedAtOnce = 32;

/**
 * Removes a job. Its state is deleted first, so that no run can start. Active runs are then told to stop.
 *
 * The job closes only in this process. Others must resume it after one `schedule()`, which is the remedy for a wrong
 * clock. If they closed it too, it would then depend on that one process.
 *
 * @returns false if the job did not exist
 */
export async function removeJob(
  kv: AnyKv,
  sessions: Sessions,
  name: string,
  opts: CallOptions | undefined,
): Promise<boolean> {
  const { stateKey, runs } = placeOfJob(name);
  const call = new Call(opts, sessions.clock);
  // A job that is scheduled during this call may come after the removal, and stays open.
  const own = localJob(kv, name);
  const tickets = ticketsOf(kv);
  let hasWritten = false;
  try {
    let found = await removeState(kv, stateKey, call, () => (hasWritten = true));
    const why = `${runs.name} was removed by ${sessions.member}`;
    for (;;) {
      const some = [...(await readQueue(tickets, runs, call.rest())).entries].slice(0, stoppedAtOnce);
      if (some.length === 0) break;
      found = true;
      // If a run ends meanwhile, this fails and the queue is read again.
      await evict(kv, runs, some, why, call);
    }
    await new RunHistory(kv, name).clear(call.rest());
    own?.close();
    return found;
  } catch (error) {
    throw partlyApplied(error, hasWritten, `the job '${name}' is only partly removed`);
  }
}

/**
 * Marks the state as removed and then deletes it. Participants see the mark and do not restore the job.
 *
 * @returns whether there was a job
 */
async function removeState(kv: AnyKv, key: string, call: Call, onWritten: () => void): Promise<boolean> {
  const states = kv.withEncoding<JobState>({ value: 'json' }).withEncoding({ key: 'utf8' });
  let marked;
  try {
    marked = await states.put(key, removedState, { ...call.rest(), prev: true });
  } catch (error) {
    // A full store accepts only deletions. Participants then recognize the removal by the cleared history.
    if (!storeIsFull(error)) throw error;
    const { deleted } = await states.delete(key, call.rest());
    onWritten();
    return deleted > 0;
  }
  onWritten();
  // A `schedule()` in between has created the job again, and that one stays.
  const { op, cmp } = states;
  await states.txn({ compare: [cmp.value(key, '==', removedState)], success: [op.delete(key)] }, call.rest());
  return marked.prev !== undefined && marked.prev.value.removed !== true;
}
