// The intended differences that random programs would otherwise hit. Each is listed in docs/integrations/etcd.md. The
// functions turn a request into the nearest one on which etcd and the gateway must agree.
import type * as etcd from 'etcd3';

const aboveAllKeys = Buffer.from([0xff, 0xff, 0xff]);

/** With a sort target but no sort order, etcd sorts only the first `limit` + 1 keys. The gateway sorts the range. */
export function withSortOrder(range: etcd.IRangeRequest): etcd.IRangeRequest {
  const { limit, sort_target = 'Key', sort_order = 'None' } = range;
  const truncated = Number(limit) > 0 && sort_target !== 'Key' && sort_order === 'None';
  return truncated ? { ...range, sort_order: 'Ascend' } : range;
}

/** A negative revision means the latest, but inside a transaction etcd reports it as compacted. */
export function withoutNegativeRevision(range: etcd.IRangeRequest): etcd.IRangeRequest {
  return Number(range.revision) < 0 ? { ...range, revision: 0 } : range;
}

/** etcd's check for duplicate keys in a transaction overlooks a deletion whose range has no end. */
export function withRangeEnd(deletion: etcd.IDeleteRangeRequest): etcd.IDeleteRangeRequest {
  return deletion.range_end?.equals(Buffer.from([0])) === true ? { ...deletion, range_end: aboveAllKeys } : deletion;
}

/** The check also overlooks a nested deletion of a key that an earlier nested transaction of the branch puts. */
export function withoutLateDeletions(branch: readonly etcd.IRequestOp[]): etcd.IRequestOp[] {
  const firstPut = branch.findIndex((op) => op.request_txn !== undefined && hasPut(op));
  return branch.map((op, i) => (firstPut >= 0 && i > firstPut ? withoutNestedDeletions(op) : op));
}

function hasPut({ request_put, request_txn }: etcd.IRequestOp): boolean {
  const { success = [], failure = [] } = request_txn ?? {};
  return request_put !== undefined || [...success, ...failure].some(hasPut);
}

function withoutNestedDeletions(op: etcd.IRequestOp): etcd.IRequestOp {
  if (op.request_txn === undefined) return op;
  const { compare = [], success = [], failure = [] } = op.request_txn;
  const kept = (ops: etcd.IRequestOp[]): etcd.IRequestOp[] =>
    ops.filter((each) => each.request_delete_range === undefined).map(withoutNestedDeletions);
  return { request_txn: { compare, success: kept(success), failure: kept(failure) } };
}

/** etcd 3.4 drops the deletions of the very revision that it compacts. The gateway keeps them, as later versions do. */
export function isDeletionAtCompaction({ compacted }: { readonly compacted: number }, event: etcd.IEvent): boolean {
  return event.type === 'Delete' && Number(event.kv.mod_revision) === compacted;
}
