import type { Comparison, Operation, WriteRequest } from '@coterie/kv/commands';

/** Whether a write refers to a lease or a revision, and so is valid only in the history in which it was issued. */
export function isHistoryBound(request: WriteRequest | Operation): boolean {
  switch (request.kind) {
    case 'txn':
      return (
        request.compare.some(comparesHistory) ||
        request.success.some(isHistoryBound) ||
        request.failure.some(isHistoryBound)
      );
    case 'attachLease':
    case 'renewLeases':
    case 'revokeLease':
    case 'compact':
      return true;
    default:
      return (
        'claim' in request ||
        ('lease' in request && typeof request.lease === 'number') ||
        ('ifRevision' in request && (request.ifRevision ?? 0) > 0)
      );
  }
}

/** A comparison with 0 only tests whether a key exists, or has a lease. */
function comparesHistory({ target, operand }: Comparison): boolean {
  return target !== 'value' && operand !== 0;
}
