import type { BinaryKey, LeaseHandle } from '@coterie/kv/commands';
import type { HeapItem } from './deadline-heap.js';

/** A lease. `generation` is never reused, so a handle of an earlier lease with the same id does not match it. */
export interface LeaseRecord extends HeapItem {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  /** The log time until which it is guaranteed to live. Renewals only advance it. */
  deadlineMs: number;
  /** Created by a put with a TTL. Such a lease ends when its last key is detached. */
  readonly own: boolean;
  /** Most leases have one key, and a Set would double their memory. */
  attached: BinaryKey | Set<BinaryKey> | undefined;
  /** The size of its keys and values, as counted for the revision that deletes them. */
  bytes: number;
}

/** The reported state of a lease. Its deadline is in log time. */
export interface LeaseStatus extends LeaseHandle {
  readonly ttlMs: number;
  readonly deadlineMs: number;
}

/** The keys of a lease, in the order in which they were attached. */
export function attachedKeys(lease: LeaseRecord | undefined): Iterable<BinaryKey> {
  return typeof lease?.attached === 'string' ? [lease.attached] : (lease?.attached ?? []);
}

export function keyCount({ attached }: LeaseRecord): number {
  return typeof attached === 'string' ? 1 : (attached?.size ?? 0);
}

/** Adds a key to a lease, unless the lease has it. */
export function attachKey(lease: LeaseRecord, key: BinaryKey): void {
  const { attached } = lease;
  if (attached === undefined) lease.attached = key;
  else if (typeof attached === 'string') lease.attached = new Set([attached, key]);
  else attached.add(key);
}

/** @returns whether the lease had the key */
export function detachKey(lease: LeaseRecord, key: BinaryKey): boolean {
  const { attached } = lease;
  if (typeof attached === 'object') return attached.delete(key);
  if (attached === key) lease.attached = undefined;
  return attached === key;
}
