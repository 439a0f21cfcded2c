import type { WriteRequest } from '@coterie/kv/commands';
import type { Random } from '@coterie/raft';

/** Above the ids that a store counts up, below those of named clients. */
const idsFrom = 2 ** 48;
const idCount = 2 ** 47;

/**
 * Gives a new lease a random id, unless the caller chose one. Other requests are returned as they are.
 *
 * Every newly bootstrapped cluster counts from the same number. With counted ids, a client that outlives a cluster
 * would hold the id of another client's lease in the next one.
 */
export function withLeaseId(request: WriteRequest, random: Random): WriteRequest {
  if (request.kind !== 'grantLease' || request.id !== 0) return request;
  return { ...request, id: idsFrom + random.nextInt(idCount) };
}
