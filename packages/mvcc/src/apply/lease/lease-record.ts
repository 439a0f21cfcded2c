import type { BinaryKey, LeaseHandle } from '@coterie/kv/commands';
import type { LeaseGrant } from '../txn/execution.js';
import type { HeapItem } from './deadline-heap.js';
import type { KeySet } from './key-set.js';

/** A lease. `generation` is never reused, so a handle of an earlier lease with the same id does not match it. */
export interface LeaseRecord extends HeapItem {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  /** The log time until which it is guaranteed to live. Renewals only advance it. */
  deadlineMs: number;
  /** Created by a put with a TTL. Such a lease ends when its last key is detached. */
  readonly own: boolean;
  attached: KeySet;
  /** The attached keys that return to their queue when the lease ends. */
  jobs: KeySet;
  /** The size of its keys and values, as counted for the revision that deletes them. */
  bytes: number;
}

/** The reported state of a lease. Its deadline is in log time. */
export interface LeaseStatus extends LeaseHandle {
  readonly ttlMs: number;
  readonly deadlineMs: number;
}

export function emptyLease({ id, generation, ttlMs, own }: LeaseGrant, deadlineMs: number): LeaseRecord {
  const heapMs = deadlineMs;
  return { id, generation, ttlMs, deadlineMs, own, attached: undefined, jobs: undefined, bytes: 0, heapMs, heapAt: -1 };
}

/** The keys of a lease, in the order in which they were attached. */
export function attachedKeys(lease: LeaseRecord | undefined): Iterable<BinaryKey> {
  return typeof lease?.attached === 'string' ? [lease.attached] : (lease?.attached ?? []);
}

export function keyCount({ attached }: LeaseRecord): number {
  return typeof attached === 'string' ? 1 : (attached?.size ?? 0);
}
