import type { JobClaim } from '../../command/operation.js';
import type { OpSpec } from './operations.js';
import type { DeleteOp, PutOp } from './transaction.js';

function extended<T>(operation: T, more: object): T {
  const spec = operation as OpSpec;
  return { ...spec, compile: (view) => ({ ...spec.compile(view), ...more }) } satisfies OpSpec as T;
}

/** Makes the put of a job's key number the job. Internal to the queue recipe. */
export const enqueueOp = <K, V>(put: PutOp<K, V>): PutOp<K, V> => extended(put, { enqueue: true });

/** Makes the delete of a queue's waiting jobs claim the first ones instead. Internal to the queue recipe. */
export const claimOp = <K, V>(remove: DeleteOp<K, V>, claim: JobClaim): DeleteOp<K, V> => extended(remove, { claim });
