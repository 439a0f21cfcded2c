import { invariant } from '@coterie/errors';
import type { Index, Message, NodeId, SnapshotMeta, Term } from './messages.js';

/** A batch that was submitted to the storage and has not completed. */
export interface OutstandingBatch {
  readonly seq: number;
  /** The range of its entries that have not been overwritten since. Empty if first > last. */
  readonly first: Index;
  last: Index;
  readonly term: Term;
  readonly vote: NodeId;
  readonly mustSync: boolean;
  /** The snapshot whose mark it writes. */
  readonly snapshot: SnapshotMeta | undefined;
  /** Messages to send once it is durable. */
  readonly after: Message[];
}

/**
 * Tracks how much of the current log is durable locally.
 *
 * The storage completes batches in order, so a completed batch proves that its entries are durable, unless a later
 * write overwrote them. A truncation therefore lowers the index *and* trims the pending batches. Without the trimming,
 * asynchronous appends have an ABA problem (etcd's rawnode.go):
 *
 * ```
 *   batch 1 writes 12@term 1      leader of term 1
 *   batch 2 writes 12@term 2      leader of term 2 overwrites it
 *   batch 3 writes 12@term 1      leader of term 3 restores the first entry
 *   batch 1 finishes              12@term 1 looks durable, yet after batch 2 the disk holds 12@term 2
 * ```
 *
 * An acknowledgement of entry 12 after batch 1 could be lost by a crash after batch 2.
 */
export class Durability {
  /** The current log is durable up to this index. */
  index: Index;
  /** The durable term and vote. */
  term: Term;
  vote: NodeId;
  private readonly outstanding: OutstandingBatch[] = [];
  private head = 0;
  private issued = 0;

  constructor(index: Index, term: Term, vote: NodeId) {
    this.index = index;
    this.term = term;
    this.vote = vote;
  }

  nextSeq(): number {
    return ++this.issued;
  }

  push(batch: OutstandingBatch): void {
    this.outstanding.push(batch);
  }

  last(): OutstandingBatch | undefined {
    return this.outstanding[this.outstanding.length - 1];
  }

  /** The last pending batch that ends in a sync. Messages that depend on the disk wait for it. */
  lastSync(): OutstandingBatch | undefined {
    for (let i = this.outstanding.length - 1; i >= this.head; i--) {
      const batch = this.outstanding[i] as OutstandingBatch;
      if (batch.mustSync) return batch;
    }
    return undefined;
  }

  /** Entries from `first` on are about to be replaced, so neither the disk nor pending batches count for them. */
  truncated(first: Index): void {
    if (this.index >= first) this.index = first - 1;
    for (let i = this.head; i < this.outstanding.length; i++) {
      const batch = this.outstanding[i] as OutstandingBatch;
      if (batch.last >= first) batch.last = first - 1;
    }
  }

  /** A snapshot replaces the whole log, so no write before its mark counts. */
  replaced(): void {
    this.truncated(0);
    this.index = 0;
  }

  /** Removes and returns the oldest batch if it is at or before `seq`. */
  finish(seq: number): OutstandingBatch | undefined {
    invariant(seq <= this.issued, 'only batches that were handed out become durable', { seq, issued: this.issued });
    const batch = this.outstanding[this.head];
    if (batch === undefined || batch.seq > seq) return undefined;
    this.head++;
    if (this.head === this.outstanding.length) {
      this.outstanding.length = 0;
      this.head = 0;
    }
    this.term = batch.term;
    this.vote = batch.vote;
    if (batch.snapshot !== undefined) this.index = batch.snapshot.index;
    if (batch.last >= batch.first) {
      invariant(batch.first <= this.index + 1, 'batches become durable without gaps', {
        first: batch.first,
        at: this.index,
      });
      this.index = Math.max(this.index, batch.last);
    }
    return batch;
  }
}
