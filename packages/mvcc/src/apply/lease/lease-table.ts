import { invariant } from '@coterie/errors';
import { type BinaryKey, compareKeys, corrupt, replicatedLimits } from '@coterie/kv/commands';
import type { FrozenPart, RevisionEvents } from '@coterie/store';
import type { LeaseGrant, LeaseUsage, LeaseView } from '../txn/execution.js';
import { entryBytes } from '../txn/record.js';
import { ExpiryQueue } from './expiry-queue.js';
import { FrozenLeases } from './frozen-leases.js';
import { readLeases, writeLeases } from './lease-codec.js';
import { LeaseIndex } from './lease-index.js';
import { attachedKeys, attachKey, detachKey, keyCount, type LeaseRecord, type LeaseStatus } from './lease-record.js';

/** Ids that the store picks are above it, so that they stay clear of small ones that an application gives. */
export const pickedIdsAbove = 2 ** 32;

/** Leases that are encoded in one go: half a millisecond. */
const encodedAtOnceMax = 1_000;

/** A lease whose time is over, for the leader to propose its end. */
export interface DueLease {
  readonly id: number;
  readonly generation: number;
}

/**
 * The leases of the cluster: replicated state, changed by apply alone, except for the order in which a leader looks
 * through them.
 *
 * Deadlines are log time, so they move on with the log and stand still without a leader (etcd keeps them in its
 * leader's memory and prolongs every lease with each election, etcd issues #9888 and #9395). Which keys a lease has
 * follows from the changes as they are committed: nothing has to be scanned for it.
 */
export class LeaseTable implements LeaseView {
  readonly #leases = new LeaseIndex();
  readonly #queue = new ExpiryQueue();
  #generation = pickedIdsAbove;
  #ownCount = 0;
  #keyBytes = 0;
  /** Encodings in progress: of a checkpoint, and of backups. */
  #frozen: readonly FrozenLeases[] = [];

  /** @throws CoterieError ERR_CORRUPT */
  static decode(bytes: Uint8Array): LeaseTable {
    const table = new LeaseTable();
    if (bytes.length === 0) return table;
    const { generation, leases } = readLeases(bytes);
    table.#generation = generation;
    for (const lease of leases) {
      if (table.#leases.get(lease.id) !== undefined) throw corrupt(`lease ${lease.id} stands here twice`);
      table.#add(lease);
      for (const key of attachedKeys(lease)) table.#keyBytes += key.length;
    }
    return table;
  }

  encode(): Uint8Array {
    return writeLeases(this.#generation, this.#leases.size, this.#leases.values());
  }

  /** As `encode`, with every generation raised by `gap`, those of future leases included. */
  encodeShifted(gap: number): Uint8Array {
    const leases = [...this.#leases.values()].map((lease) => ({ ...lease, generation: lease.generation + gap }));
    return writeLeases(this.#generation + gap, leases.length, leases);
  }

  /** As `encode`, in slices where there are many: the table may change meanwhile. */
  freeze(): Uint8Array | FrozenPart {
    if (this.#leases.size <= encodedAtOnceMax) return this.encode();
    const frozen = new FrozenLeases(this.#generation, this.#leases.copy(), this.#keyBytes);
    this.#frozen = [...this.#frozen.filter(({ done }) => !done), frozen];
    return frozen;
  }

  /** Before every change of a lease. */
  #changing(lease: LeaseRecord): void {
    for (const frozen of this.#frozen) {
      if (frozen.done) this.#frozen = this.#frozen.filter((other) => other !== frozen);
      else frozen.changing(lease);
    }
  }

  /** About when the next lease ends, in log time. */
  get nextEndMs(): number {
    return this.#queue.nextEndMs;
  }

  get ownCount(): number {
    return this.#ownCount;
  }

  get keyBytes(): number {
    return this.#keyBytes;
  }

  get count(): number {
    return this.#leases.size;
  }

  find(id: number): LeaseRecord | undefined {
    return this.#leases.get(id);
  }

  usage(id: number): LeaseUsage | undefined {
    const lease = this.#leases.get(id);
    if (lease === undefined) return undefined;
    const { generation, ttlMs, deadlineMs, own, bytes } = lease;
    return { generation, ttlMs, deadlineMs, own, bytes, keys: keyCount(lease) };
  }

  /** The keys of a lease in order. */
  keysOf(id: number): readonly BinaryKey[] {
    return [...attachedKeys(this.#leases.get(id))].sort(compareKeys);
  }

  nextGeneration(_key: BinaryKey | undefined, after: number): number {
    let next = Math.max(after, this.#generation) + 1;
    while (this.#leases.get(next) !== undefined) next++;
    return next;
  }

  /** All of them, in the order of granting; may be changed while it is gone through. */
  *all(): Generator<LeaseStatus, undefined> {
    for (const { id, generation, ttlMs, deadlineMs } of this.#leases.values()) {
      yield { id, generation, ttlMs, deadlineMs };
    }
  }

  // ------------------------------------------------------------------------------------------------------------- apply

  grant({ id, generation, ttlMs, own }: LeaseGrant, nowMs: number): void {
    const unused = this.#leases.get(id) === undefined;
    invariant(unused && generation > this.#generation, 'a lease is granted once', { id, generation });
    this.#generation = generation;
    const deadlineMs = nowMs + ttlMs;
    this.#add({
      id,
      generation,
      ttlMs,
      deadlineMs,
      own,
      attached: undefined,
      bytes: 0,
      heapMs: deadlineMs,
      heapAt: -1,
    });
  }

  renew(id: number, nowMs: number): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a lease that is renewed is there', { id });
    this.#changing(lease);
    lease.deadlineMs = Math.max(lease.deadlineMs, nowMs + lease.ttlMs);
  }

  /** Whether the end that a leader has proposed may come about: not for a later lease of that id, nor before time. */
  due({ id, generation }: DueLease, nowMs: number): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && lease.generation === generation && lease.deadlineMs <= nowMs;
  }

  /** Its keys have been deleted before. Idempotent: a lease of its key's own is gone with it. */
  end(id: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    invariant(keyCount(lease) === 0, 'a lease ends after its keys', { id, keys: keyCount(lease) });
    this.#leases.delete(lease);
    this.#queue.remove(lease);
    if (lease.own) this.#ownCount--;
  }

  /** Keys come to leases and leave them. */
  committed({ events }: RevisionEvents): void {
    for (const { key, before, after } of events) {
      if (before !== undefined && before.lease !== 0) this.#leave(before.lease, key, entryBytes(key, before));
      if (after !== undefined && after.lease !== 0) this.#join(after.lease, key, entryBytes(key, after));
    }
    // Only now: a put that keeps a key in a lease of its own takes it out and puts it back.
    for (const { before } of events) {
      if (before !== undefined && before.lease !== 0) this.#endIfAlone(before.lease);
    }
  }

  // ------------------------------------------------------------------------------------------------------------ leader

  /**
   * Leases whose deadline has passed, the earliest first: at most `max`, and of about `keysMax` keys together. What was
   * named is named again only after a second of log time, so that one end is under way at a time.
   */
  takeDue(nowMs: number, max: number, keysMax: number): readonly DueLease[] {
    return this.#queue.take(nowMs, max, keysMax).map(({ id, generation }) => ({ id, generation }));
  }

  #add(lease: LeaseRecord): void {
    this.#leases.add(lease);
    this.#queue.add(lease);
    if (lease.own) this.#ownCount++;
  }

  #join(id: number, key: BinaryKey, bytes: number): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a key comes to a lease that is there', { id });
    this.#changing(lease);
    attachKey(lease, key);
    this.#keyBytes += key.length;
    lease.bytes += bytes;
    invariant(keyCount(lease) <= replicatedLimits.leaseKeys, 'a lease has no more keys than a revision can delete');
  }

  #leave(id: number, key: BinaryKey, bytes: number): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a key leaves a lease that exists', { id });
    this.#changing(lease);
    const detached = detachKey(lease, key);
    invariant(detached, 'a key leaves a lease that has it', { id });
    this.#keyBytes -= key.length;
    lease.bytes -= bytes;
  }

  #endIfAlone(id: number): void {
    const lease = this.#leases.get(id);
    if (lease?.own === true && keyCount(lease) === 0) this.end(id);
  }
}
