import { DeadlineHeap } from './deadline-heap.js';
import type { LeaseIndex } from './lease-index.js';
import { keyCount, type LeaseRecord } from './lease-record.js';

/** The most leases that one call of `take` examines, so that it cannot block the event loop. */
const examinedMax = 2_048;

/** A lease whose proposed end was not applied is proposed again after this much log time. */
const proposeAgainMs = 1_000;

/**
 * The order in which a leader proposes the ends of leases. It is derived from the leases and is not replicated.
 *
 * A renewal does not touch it. Deadlines only advance, so a position is a lower bound and is corrected when it comes
 * up. The leases of keys with a TTL wait in their pages, and enter it one at a time when they are due.
 */
export class ExpiryQueue {
  /** Granted leases go first, so that a crashed process's locks do not wait behind a million expired keys. */
  readonly #granted = new DeadlineHeap<LeaseRecord>();
  readonly #own = new DeadlineHeap<LeaseRecord>();
  /** Ordered by the time of the next attempt. */
  readonly #proposed = new DeadlineHeap<LeaseRecord>();
  readonly #pages: LeaseIndex;

  constructor(pages: LeaseIndex) {
    this.#pages = pages;
  }

  /** The approximate time at which the next lease ends. */
  get nextEndMs(): number {
    const endOf = ({ first }: DeadlineHeap<LeaseRecord>): number => first?.deadlineMs ?? Infinity;
    return Math.min(endOf(this.#granted), endOf(this.#own), endOf(this.#proposed), this.#pages.dueMs);
  }

  /** Whether `take` has anything to examine. Leases that it has returned, and that have not ended, count again. */
  hasOverdue(nowMs: number): boolean {
    return this.hasOverdueKeys(nowMs) || (this.#granted.first?.heapMs ?? Infinity) <= nowMs;
  }

  /** The same for the leases of keys with a TTL. */
  hasOverdueKeys(nowMs: number): boolean {
    this.#requeue(Infinity);
    return Math.min(this.#own.first?.heapMs ?? Infinity, this.#pages.dueMs) <= nowMs;
  }

  add(lease: LeaseRecord): void {
    lease.heapMs = lease.deadlineMs;
    (lease.own ? this.#own : this.#granted).add(lease);
  }

  remove(lease: LeaseRecord): void {
    (lease.own ? this.#own : this.#granted).remove(lease);
    this.#proposed.remove(lease);
  }

  /** Takes expired leases, sorted by deadline: at most `max`, with about `keysMax` keys in total. */
  take(nowMs: number, max: number, keysMax: number): readonly LeaseRecord[] {
    this.#requeue(nowMs);
    const due: LeaseRecord[] = [];
    let keys = 0;
    for (let examined = 0; examined < examinedMax && due.length < max; examined++) {
      const { dueMs } = this.#pages;
      if (dueMs <= nowMs && dueMs < (this.#own.first?.heapMs ?? Infinity)) this.add(this.#pages.takeEarliest());
      const heap = (this.#granted.first?.heapMs ?? Infinity) <= nowMs ? this.#granted : this.#own;
      const lease = heap.first;
      if (lease === undefined || lease.heapMs > nowMs) break;
      if (lease.deadlineMs > nowMs) {
        heap.postpone(lease, lease.deadlineMs);
        continue;
      }
      keys += keyCount(lease);
      if (due.length > 0 && keys > keysMax) break;
      due.push(lease);
      heap.remove(lease);
      lease.heapMs = nowMs + proposeAgainMs;
      this.#proposed.add(lease);
    }
    return due.sort((a, b) => a.deadlineMs - b.deadlineMs);
  }

  /** A lease whose proposal was lost returns to its old position, ahead of any backlog. */
  #requeue(nowMs: number): void {
    for (let examined = 0; examined < examinedMax; examined++) {
      const lease = this.#proposed.first;
      if (lease === undefined || lease.heapMs > nowMs) return;
      this.#proposed.remove(lease);
      this.add(lease);
    }
  }
}
