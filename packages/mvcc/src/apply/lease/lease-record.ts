import type { BinaryKey } from '@coterie/kv/commands';
import type { HeapItem } from './deadline-heap.js';

/**
 * One lease. `generation` is never used twice: it tells a lease from an earlier one of the same id, for whoever still
 * holds that one.
 */
export interface LeaseRecord extends HeapItem {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  /** Log time up to which it surely lives. Renewals only move it on. */
  deadlineMs: number;
  /** Made by a put with a time to live, for its key: it ends with the last key that leaves it. */
  readonly own: boolean;
  /** Most leases have one key, and a Set would double their memory. */
  attached: BinaryKey | Set<BinaryKey> | undefined;
  /** Of its keys and their values, as a revision that deletes them counts them. */
  bytes: number;
}

/** What is told of a lease, in the numbers of the log's time. */
export interface LeaseStatus {
  readonly id: number;
  readonly generation: number;
  readonly ttlMs: number;
  readonly deadlineMs: number;
}

/** The keys of a lease, in the order in which they were attached. */
export function attachedKeys(lease: LeaseRecord | undefined): Iterable<BinaryKey> {
  return typeof lease?.attached === 'string' ? [lease.attached] : (lease?.attached ?? []);
}

/** The number of keys of a lease. */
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
