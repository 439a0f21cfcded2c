import { CoterieError, invalidWrite } from '@coterie/errors';
import { replicatedLimits } from '../limits.js';
import type { LeaseRequest, PutOperation } from './operation.js';

/** @throws CoterieError ERR_INVALID_ARGUMENT, ERR_TOO_LARGE; with outcome 'not-applied' */
export function checkLeaseRequest(request: LeaseRequest): void {
  if (request.kind === 'renewLeases') {
    const limit = replicatedLimits.renewalsPerCommand;
    if (request.leases.length > limit) {
      const message = `the request renews ${request.leases.length} leases; ${limit} are allowed`;
      throw new CoterieError('ERR_TOO_LARGE', { message, limit, outcome: 'not-applied' });
    }
    for (const { id, generation } of request.leases) {
      checkId(id, 'id', 1);
      checkId(generation, 'generation', 1);
    }
    return;
  }
  // A grant has no id if the store is to choose one.
  checkId(request.id, 'id', request.kind === 'grantLease' ? 0 : 1);
  if (request.kind === 'grantLease') checkTtl(request.ttlMs);
  else if (request.kind === 'revokeLease') {
    checkId(request.generation, 'generation', 0);
    if ((request.within?.length ?? 0) > replicatedLimits.leaseRanges) throw invalidWrite('within', 'are too many');
  }
}

/** @throws CoterieError ERR_INVALID_ARGUMENT, with outcome 'not-applied' */
export function checkLeaseOfPut({ lease, ttlMs }: PutOperation): void {
  if (ttlMs !== undefined) {
    if (lease !== undefined) throw invalidWrite('ttlMs', 'cannot be combined with lease');
    checkTtl(ttlMs);
  } else if (lease !== undefined && lease !== 'keep') {
    checkId(lease, 'lease', 1);
  }
}

/** @throws CoterieError ERR_INVALID_ARGUMENT, with outcome 'not-applied' */
export function checkTtl(ttlMs: number): void {
  const { leaseTtlMsMin: min, leaseTtlMsMax: max } = replicatedLimits;
  if (Number.isSafeInteger(ttlMs) && ttlMs >= min && ttlMs <= max) return;
  throw invalidWrite('ttlMs', `must be a whole number of ms from ${min} to ${max}, not ${String(ttlMs)}`);
}

function checkId(id: number, argument: string, min: number): void {
  if (Number.isSafeInteger(id) && id >= min) return;
  throw invalidWrite(argument, `must be a safe integer of at least ${min}, not ${String(id)}`);
}
