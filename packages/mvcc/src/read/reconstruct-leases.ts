import type { BinaryKey, Operation, WriteRequest } from '@coterie/kv/commands';
import type { StoreView } from '@coterie/store';
import type { LeaseUsage, LeaseView } from '../apply/txn/execution.js';

/** An empty lease passes every limit. That is correct, because the command was applied. */
const emptyLease: LeaseUsage = { generation: 0, ttlMs: 0, deadlineMs: 0, own: false, keys: 0, bytes: 0 };

/**
 * Builds the leases for a command that runs again for its result. History has no leases, but a result can show only the
 * id of the lease that a key with a TTL received.
 *
 * @param after the state right after the command, in which each such key still has that lease
 */
export async function reconstructLeases(request: WriteRequest, after: StoreView): Promise<LeaseView> {
  const own = new Map<BinaryKey, number>();
  for (const key of keysWithTtl(request)) {
    const lease = (await after.get(key))?.lease;
    if (lease !== undefined) own.set(key, lease);
  }
  return {
    count: 0,
    ownCount: 0,
    keyBytes: 0,
    usage: () => emptyLease,
    keysOf: () => [],
    isJob: () => false,
    nextGeneration: (key, last) => (key === undefined ? undefined : own.get(key)) ?? last + 1,
  };
}

/** Whether a request writes keys with a TTL, so that the state after it must be read. */
export function makesLeases(request: WriteRequest): boolean {
  return keysWithTtl(request).length > 0;
}

function keysWithTtl(request: WriteRequest | Operation): readonly BinaryKey[] {
  if (request.kind === 'put') return request.ttlMs === undefined ? [] : [request.key];
  if (request.kind !== 'txn') return [];
  return [...request.success, ...request.failure].flatMap(keysWithTtl);
}
