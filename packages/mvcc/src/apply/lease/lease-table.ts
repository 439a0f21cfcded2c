import { invariant } from '@coterie/errors';
import { type BinaryKey, compareKeys, corrupt, returnedKey } from '@coterie/kv/commands';
import { type FrozenPart, type Page, pageLimits, PageWriter, type RevisionEvents, toPages } from '@coterie/store';
import type { LeaseGrant, LeaseUsage, LeaseView } from '../txn/execution.js';
import { entryBytes } from '../txn/record.js';
import { ExpiryQueue } from './expiry-queue.js';
import { keysChanging } from './frozen-keys.js';
import { FrozenLeases } from './frozen-leases.js';
import { hasKey, withKey, withoutKey } from './key-set.js';
import { encodeLease, type LeasesHead, readLease, readLeasesHead, writeLeasesHead } from './lease-codec.js';
import { LeaseIndex } from './lease-index.js';
import { attachedKeys, emptyLease, keyCount, type LeaseRecord, type LeaseStatus } from './lease-record.js';
import { PageReader, type StoredAt } from './page-reader.js';

/** Generated ids are above this, so that they do not collide with small ids that an application chooses. */
export const pickedIdsAbove = 2 ** 32;

/** Up to this many bytes of keys are encoded at once, which takes about a millisecond. */
const encodedKeyBytesMax = 128 * 1024;

/** The leases that one step of `loading` decodes. */
const loadedAtOnceMax = 1_000;

/** An expired lease, whose end the leader proposes. */
export interface DueLease {
  readonly id: number;
  readonly generation: number;
}

/**
 * The leases of the cluster. This is replicated state that only apply changes, except for the leader's expiry queue.
 *
 * Deadlines are in log time, so they pause during an election. (etcd keeps them in the leader's memory and extends
 * every lease at each election: etcd issues #9888 and #9395.) The keys of a lease are derived from committed changes,
 * without a scan.
 */
export class LeaseTable implements LeaseView {
  readonly #leases = new LeaseIndex();
  readonly #queue = new ExpiryQueue(this.#leases);
  #generation = pickedIdsAbove;
  #ownCount = 0;
  #keyBytes = 0;
  #lastDeadlineMs = 0;

  /** @throws CoterieError ERR_CORRUPT */
  static decode(bytes: Uint8Array): LeaseTable {
    return LeaseTable.load(toPages(bytes));
  }

  /** Decodes a table that shares the pages' buffers. @throws CoterieError ERR_CORRUPT */
  static load(pages: readonly Page[]): LeaseTable {
    for (const steps = LeaseTable.loading(pages); ;) {
      const { value } = steps.next();
      if (value !== undefined) return value;
    }
  }

  /** Like `load`, in steps of a few milliseconds. */
  static *loading(pages: readonly Page[]): Generator<undefined, LeaseTable> {
    const [table, reader] = [new LeaseTable(), new PageReader(pages)];
    if (pages.length === 0) return table;
    const { generation, recordsJobs, count } = reader.read(readLeasesHead);
    table.#leases.marks.recorded = recordsJobs;
    table.#generation = generation;
    for (let last = -1; table.count < count;) {
      const lease = reader.read((from) => readLease(from, recordsJobs));
      if (lease.generation <= last) throw corrupt('the leases are not in order');
      if (table.#leases.get(lease.id) !== undefined) throw corrupt(`lease ${lease.id} is listed twice`);
      last = lease.generation;
      table.#add(lease, reader.stored);
      for (const key of attachedKeys(lease)) table.#keyBytes += key.length;
      if (table.count % loadedAtOnceMax === 0) yield;
    }
    if (!reader.done) throw corrupt('there are bytes after the last lease');
    return table;
  }

  /** Like `load`, with every generation raised by `gap`, those of future leases included. It keeps no given page. */
  static shifted(pages: Iterable<Page>, gap: number): LeaseTable {
    const [out, reader] = [new PageWriter(), new PageReader(pages)];
    const empty = { generation: pickedIdsAbove, recordsJobs: false, count: 0 };
    const { generation, recordsJobs, count } = reader.done ? empty : reader.read(readLeasesHead);
    out.add(writeLeasesHead({ generation: generation + gap, recordsJobs }, count));
    while (!reader.done) {
      const lease = reader.read((from) => readLease(from, recordsJobs));
      out.add(encodeLease({ ...lease, generation: lease.generation + gap }, recordsJobs));
    }
    return LeaseTable.load(out.finish());
  }

  encode(): Uint8Array {
    return this.#frozen().finish();
  }

  /** The bytes of `encode`, in the table's own buffers. */
  pages(): readonly Page[] {
    return this.#frozen().pages();
  }

  /** Like `encode`, but in slices for a large table, which may change meanwhile. */
  freeze(): Uint8Array | FrozenPart {
    const small = this.count <= pageLimits.leasesAtOnce && this.#keyBytes <= encodedKeyBytesMax;
    return small ? this.encode() : this.#frozen();
  }

  #frozen(): FrozenLeases {
    return new FrozenLeases(writeLeasesHead(this.#head(), this.count), this.#leases.freeze());
  }

  #head(): LeasesHead {
    return { generation: this.#generation, recordsJobs: this.#leases.marks.recorded };
  }

  /** The memory of the packed leases and their index, which is outside the JavaScript heap. */
  get packedBytes(): number {
    return this.#leases.bytes;
  }

  /** The approximate log time at which the next lease ends. */
  get nextEndMs(): number {
    return this.#queue.nextEndMs;
  }

  /** No lease has a later deadline. It does not fall when a lease ends. */
  get lastDeadlineMs(): number {
    return this.#lastDeadlineMs;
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

  isJob(id: number, key: BinaryKey): boolean {
    return hasKey(this.#leases.get(id)?.jobs, key);
  }

  nextGeneration(_key: BinaryKey | undefined, after: number): number {
    let next = Math.max(after, this.#generation) + 1;
    while (this.#leases.get(next) !== undefined) next++;
    return next;
  }

  /** All leases in the order of their grants. The table may change during the iteration. */
  *all(): Generator<LeaseStatus, undefined> {
    for (const { id, generation, ttlMs, deadlineMs } of this.#leases.values()) {
      yield { id, generation, ttlMs, deadlineMs };
    }
  }

  /** The leases that are not a key's own. */
  granted(): readonly LeaseStatus[] {
    return this.#leases.granted();
  }

  postponeGranted(ms: number): void {
    for (const { id, deadlineMs } of this.granted()) this.#extend(this.#leases.get(id)!, deadlineMs + ms);
  }

  // ------------------------------------------------------------------------------------------------------------- apply

  /**
   * Call this at the rise to feature level 8. Until then every key with a job's name is marked, so the rise loses none.
   *
   * @param hadJobs whether the previous level had queues. Otherwise those keys are the application's own
   */
  beginRecordingJobs(hadJobs: boolean): void {
    // Encodings in progress have the first format, which omits the marks.
    if (!hadJobs) this.#leases.forgetJobs();
    this.#leases.marks.recorded = true;
  }

  grant(grant: LeaseGrant, nowMs: number): void {
    const { id, generation, ttlMs } = grant;
    const unused = this.#leases.get(id) === undefined;
    invariant(unused && generation > this.#generation, 'a lease is granted once', { id, generation });
    this.#generation = generation;
    this.#add(emptyLease(grant, nowMs + ttlMs));
  }

  renew(id: number, nowMs: number): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a lease that is renewed is there', { id });
    this.#extend(lease, nowMs + lease.ttlMs);
  }

  /** Whether a proposed expiry is valid: the generation matches, and the deadline has passed. */
  due({ id, generation }: DueLease, nowMs: number): boolean {
    const lease = this.#leases.get(id);
    return lease !== undefined && lease.generation === generation && lease.deadlineMs <= nowMs;
  }

  /** Its keys must be deleted first. Idempotent, because a key's own lease has already ended with the key. */
  end(id: number): void {
    const lease = this.#leases.get(id);
    if (lease === undefined) return;
    invariant(keyCount(lease) === 0, 'a lease ends after its keys', { id, keys: keyCount(lease) });
    this.#remove(lease);
  }

  /**
   * Attaches and detaches the keys of a revision. It checks no limit: `LeaseUse` has accepted the revision as a whole,
   * and a lease may exceed a limit between two of its events.
   *
   * @param jobs the jobs among the attached keys, if the table records them
   */
  committed({ events }: RevisionEvents, jobs?: ReadonlySet<BinaryKey>): void {
    for (const { key, before, after } of events) {
      if (before !== undefined && before.lease !== 0) {
        const forGood = events.length === 1 && after?.lease !== before.lease;
        this.#detach(before.lease, key, entryBytes(key, before), forGood);
      }
      if (after !== undefined && after.lease !== 0) this.#attach(after.lease, key, entryBytes(key, after), jobs);
    }
    if (events.length === 1) return;
    // A second pass, because a later event may attach a key to a lease that has lost its last one.
    for (const { before } of events) {
      if (before !== undefined && before.lease !== 0) this.#endIfEmpty(before.lease);
    }
  }

  // ------------------------------------------------------------------------------------------------------------ leader

  /**
   * Returns expired leases, earliest first: at most `max`, with about `keysMax` keys in total. A lease is returned
   * again only after a second of log time, so that one proposal for it is in flight at a time.
   */
  takeDue(nowMs: number, max: number, keysMax: number): readonly DueLease[] {
    return this.#queue.take(nowMs, max, keysMax).map(({ id, generation }) => ({ id, generation }));
  }

  /** False only if no lease is past its deadline. Call it while no proposed end is in flight: those are due again. */
  hasOverdue(nowMs: number): boolean {
    return this.#queue.hasOverdue(nowMs);
  }

  /** The same for keys with a TTL of their own. */
  hasOverdueKeys(nowMs: number): boolean {
    return this.#queue.hasOverdueKeys(nowMs);
  }

  #extend(lease: LeaseRecord, deadlineMs: number): void {
    this.#leases.change(lease, () => {
      lease.deadlineMs = Math.max(lease.deadlineMs, deadlineMs);
    });
    this.#lastDeadlineMs = Math.max(this.#lastDeadlineMs, deadlineMs);
  }

  #add(lease: LeaseRecord, stored?: StoredAt): void {
    this.#lastDeadlineMs = Math.max(this.#lastDeadlineMs, lease.deadlineMs);
    this.#leases.add(lease, stored);
    if (lease.own) this.#ownCount++;
    else this.#queue.add(lease);
  }

  #remove(lease: LeaseRecord): void {
    this.#leases.delete(lease);
    this.#queue.remove(lease);
    if (lease.own) this.#ownCount--;
  }

  #attach(id: number, key: BinaryKey, bytes: number, jobs: ReadonlySet<BinaryKey> | undefined): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a key comes to a lease that is there', { id });
    const isJob = this.#leases.marks.recorded ? jobs?.has(key) === true : returnedKey(key) !== undefined;
    this.#leases.change(lease, () => {
      keysChanging(lease);
      lease.attached = withKey(lease.attached, key);
      if (isJob) lease.jobs = withKey(lease.jobs, key);
      lease.bytes += bytes;
    });
    this.#keyBytes += key.length;
  }

  /** @param forGood no key follows in this revision, so a key's own lease can end without being stored again */
  #detach(id: number, key: BinaryKey, bytes: number, forGood: boolean): void {
    const lease = this.#leases.get(id);
    invariant(lease !== undefined, 'a key leaves a lease that exists', { id });
    invariant(hasKey(lease.attached, key), 'a key leaves a lease that has it', { id });
    this.#keyBytes -= key.length;
    if (forGood && lease.own && keyCount(lease) === 1) {
      this.#remove(lease);
      return;
    }
    this.#leases.change(lease, () => {
      keysChanging(lease);
      lease.attached = withoutKey(lease.attached, key);
      lease.jobs = withoutKey(lease.jobs, key);
      lease.bytes -= bytes;
    });
  }

  #endIfEmpty(id: number): void {
    const lease = this.#leases.get(id);
    if (lease?.own === true && keyCount(lease) === 0) this.end(id);
  }
}
