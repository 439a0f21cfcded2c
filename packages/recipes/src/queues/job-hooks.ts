import { ofHandler, report } from '../kernel/report.js';
import type { Claim } from './claim.js';
import type { QueuePlace } from './job-record.js';
import { jsonOrText } from './outcome-record.js';
import type { WorkerSettings } from './queue-options.js';

/** Calls the hook for the end that this claim has stored, if any. Never rejects. */
export async function callHook(place: QueuePlace, claim: Claim, hooks: WorkerSettings): Promise<void> {
  await claim.ended;
  const { id, ending } = claim;
  const { onCompleted, onFailed } = hooks;
  if (ending === undefined) return;
  try {
    const { attempt, error, value } = ending;
    const job = { id, data: jsonOrText(claim.text), attempt };
    if (error === undefined) await onCompleted?.(job, value);
    else await onFailed?.(job, value instanceof Error ? value : new Error(error, { cause: value }));
  } catch (error) {
    report(place.logger, "a job's hook threw", error, { ...ofHandler, queue: place.name, id });
  }
}
