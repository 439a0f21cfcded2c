import { invariant } from '@coterie/errors';
import { Inflights } from './inflights.js';
import type { Index, NodeId } from './messages.js';
import type { CoreConfig, ProgressStatus } from './ready.js';

/**
 * What a leader knows of one member's log, and how fast it may send to it.
 *
 * ```
 *            rejected or unreachable
 *        ┌──────────────────────────────┐
 *        v                              │
 *     probe ──── appended ────────> replicate
 *      │  ^                             │
 *      │  └── reported, or appended ──┐ │ next entry is compacted
 *      └──> snapshot <────────────────┴─┘
 *
 *     probe      one append at a time, until it is answered or a heartbeat is
 *     replicate  optimistic: `next` runs ahead of `match`, as far as the window in flight allows
 *     snapshot   nothing is sent
 * ```
 *
 * Invariant: 0 <= match < next.
 */
export class Progress {
  /** The highest index up to which the member's durable log is known to match ours. */
  match: Index = 0;
  /** The next entry to send. */
  next: Index = 1;
  state: 'probe' | 'replicate' | 'snapshot' = 'probe';
  /** Nothing more may be sent until the member responds. */
  private flowPaused = false;
  /** In `snapshot`: the highest index that the snapshot in flight may have. Otherwise 0. */
  pendingSnapshot: Index = 0;
  /** The index from which entries are being read from disk for it, or 0. */
  fetching: Index = 0;
  /** The highest commit index sent. Lowered when its message may be lost. */
  private sentCommit: Index = 0;
  /** The member has responded since the last quorum check. */
  recentActive = false;
  learner = false;
  /** Its answer to our candidacy: 0 none, 1 granted, 2 rejected. */
  vote: 0 | 1 | 2 = 0;
  /** The highest read position that it confirmed in our term. */
  readAck = 0;
  /** The highest position that it confirmed with a promise long enough for our lease. */
  promiseAck = 0;
  /** The leader priority that it reported. */
  priority = 0;
  readonly inflights: Inflights;

  constructor(
    readonly id: NodeId,
    config: CoreConfig,
  ) {
    this.inflights = new Inflights(config.maxInflightMessages, config.maxInflightBytes);
  }

  reset(match: Index, next: Index): void {
    this.become('probe');
    this.match = match;
    this.next = next;
    this.fetching = 0;
    this.sentCommit = 0;
    this.recentActive = false;
    this.vote = 0;
    this.readAck = 0;
    this.promiseAck = 0;
    this.priority = 0;
  }

  get paused(): boolean {
    return this.state === 'snapshot' || this.flowPaused;
  }

  becomeProbe(): void {
    // After a snapshot, its index is the best guess. A wrong guess costs one rejection, whose hint corrects it.
    const next = Math.max(this.match, this.pendingSnapshot) + 1;
    this.become('probe');
    this.next = next;
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
  }

  becomeReplicate(): void {
    this.become('replicate');
    this.next = this.match + 1;
    // A snapshot with a lower index than expected also carried a lower commit index.
    this.sentCommit = Math.min(this.sentCommit, this.match);
  }

  becomeSnapshot(index: Index): void {
    this.become('snapshot');
    this.pendingSnapshot = index;
    this.next = Math.max(index, this.match) + 1;
    this.sentCommit = index;
  }

  /** Records that an append was sent. */
  sent(count: number, bytes: number, commit: Index): void {
    invariant(this.state !== 'snapshot', 'nothing is appended while a snapshot is on its way', { id: this.id });
    if (this.state === 'probe') {
      if (count > 0) this.flowPaused = true;
    } else {
      if (count > 0) {
        this.next += count;
        this.inflights.add(this.next - 1, bytes);
      }
      this.flowPaused = this.inflights.full;
    }
    this.sentCommit = commit;
  }

  /** Records a heartbeat's commit index. It may be lower than that of an append, which may have been lost. */
  sentHeartbeat(commit: Index): void {
    this.sentCommit = commit;
  }

  /**
   * Whether sending `commit` may advance the member's commit index: the last one sent does not cover all its entries.
   */
  canBumpCommit(commit: Index): boolean {
    return commit > this.sentCommit && this.sentCommit < this.next - 1;
  }

  /** Records that the member has all entries up to `index`. @returns whether `match` advanced */
  maybeUpdate(index: Index): boolean {
    if (index <= this.match) return false;
    this.match = index;
    if (this.next <= index) this.next = index + 1;
    this.flowPaused = false;
    return true;
  }

  /**
   * Handles a rejected append whose previous index was `rejected`. The logs can match at most at `hint`.
   *
   * @returns whether `next` decreased; false for a stale rejection
   */
  maybeDecrease(rejected: Index, hint: Index): boolean {
    if (this.state === 'replicate') {
      // A rejection at or below `match` is stale.
      if (rejected <= this.match) return false;
      this.next = this.match + 1;
    } else {
      // Only one probe is in flight, so a response to any other is stale. A member that rejects what it acknowledged
      // has lost it, and repeating the probe immediately would loop at network speed.
      if (this.next - 1 !== rejected || rejected <= this.match) return false;
      this.next = Math.max(Math.min(rejected, hint + 1), this.match + 1);
      this.flowPaused = false;
    }
    this.sentCommit = Math.min(this.sentCommit, this.next - 1);
    return true;
  }

  pause(): void {
    this.flowPaused = true;
  }

  resume(): void {
    this.flowPaused = false;
  }

  status(): ProgressStatus {
    return {
      id: this.id,
      state: this.state,
      match: this.match,
      next: this.next,
      recentActive: this.recentActive,
      learner: this.learner,
      paused: this.paused,
      inflightMessages: this.inflights.count,
      inflightBytes: this.inflights.bytes,
      inflightFull: this.inflights.full,
      pendingSnapshot: this.pendingSnapshot,
    };
  }

  private become(state: 'probe' | 'replicate' | 'snapshot'): void {
    this.flowPaused = false;
    this.pendingSnapshot = 0;
    this.state = state;
    this.inflights.reset();
  }
}
