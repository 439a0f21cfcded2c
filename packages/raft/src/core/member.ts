import { invariant } from '@coterie/errors';
import { dataBytes } from './log.js';
import type { Entry, Index, NodeId } from './messages.js';
import type { ProgressStatus } from './ready.js';
import { SendWindow, type WindowLimits } from './send-window.js';

/**
 * How entries get to a member. While `paused`, it gets only heartbeats. A change of state replaces the whole value, so
 * no pause or window outlives its state.
 *
 * ```
 *   ┌───────┐ ─────── append acknowledged ───────> ┌───────────┐
 *   │ probe │                                      │ replicate │
 *   └───────┘ <───── rejected or unreachable ───── └───────────┘
 *     │   ^                                            ^   │
 *     │   └─ transfer ended ─┬──────────┬── caught up ─┘   │
 *     │                      │ snapshot │                  │
 *     └─── entries gone ───> └──────────┘ <─ entries gone ─┘
 * ```
 *
 * "Entries gone": those from `next` on are compacted or unreadable. "Caught up": the member has acknowledged an index
 * from which the leader's log continues.
 */
export type Flow =
  /** `next` is a guess, which is tested with one append at a time. */
  | { readonly state: 'probe'; paused: boolean }
  /** The logs are known to meet, so appends do not wait for each other's responses. */
  | { readonly state: 'replicate'; paused: boolean; readonly window: SendWindow }
  /** A snapshot up to `index` is on its way. */
  | { readonly state: 'snapshot'; readonly paused: true; readonly index: Index };

export function probing({ paused }: { readonly paused: boolean }): Flow {
  return { state: 'probe', paused };
}

export function replicating(limits: WindowLimits): Flow {
  return { state: 'replicate', paused: false, window: new SendWindow(limits) };
}

/** What a candidate or a leader knows about one member, which may be itself. */
export class Member {
  /** Its durable log equals the leader's up to here (matchIndex in Raft's Figure 2). It never decreases. */
  match: Index = 0;
  /** The first entry to send (nextIndex). Always above `match`. */
  next: Index;
  flow: Flow = probing({ paused: false });
  /** The commit index in the latest append or heartbeat to it. */
  announcedCommit: Index = 0;
  /** The index from which entries are being read from disk for it, or 0. */
  fetching: Index = 0;

  learner = false;
  /** Whether it has responded since the last quorum check. */
  active = false;
  priority = 0;
  /** Its response in the current election or pre-vote. */
  vote: 'pending' | 'granted' | 'rejected' = 'pending';
  /** The newest read position that it has confirmed, and the newest that came with a lease promise. */
  readAck = 0;
  promiseAck = 0;

  constructor(
    readonly id: NodeId,
    next: Index,
  ) {
    this.next = next;
  }

  /**
   * Gives up on what is in transit, and continues from `next`. An append commits nothing beyond its own entries, so the
   * commit of the entries that are sent again has to be announced again too.
   */
  restart(flow: Flow, next: Index = this.match + 1): void {
    invariant(next > this.match, 'next is above match', { id: this.id, next, match: this.match });
    this.flow = flow;
    this.next = next;
    this.announcedCommit = Math.min(this.announcedCommit, next - 1);
  }

  /** No effect during a snapshot: the member could use no entries before it has arrived. */
  setPaused(paused: boolean): void {
    if (this.flow.state !== 'snapshot') this.flow.paused = paused;
  }

  /** Records an append from `next` on. */
  recordAppend(entries: readonly Entry[], commit: Index): void {
    const { flow } = this;
    invariant(flow.state !== 'snapshot', 'no entries are sent during a snapshot');
    this.announcedCommit = commit;
    if (flow.state === 'replicate') {
      this.next += entries.length;
      if (entries.length > 0) flow.window.admit(this.next - 1, dataBytes(entries));
      flow.paused = flow.window.full;
    } else if (entries.length > 0) {
      flow.paused = true;
    }
  }

  /** Records a snapshot up to `index`. It holds only committed entries, so it announces that commit index. */
  recordSnapshot(index: Index): void {
    this.restart({ state: 'snapshot', paused: true, index }, Math.max(index, this.match) + 1);
    this.announcedCommit = index;
  }

  /** Records that the member holds the log durably up to `index`. */
  recordMatch(index: Index): void {
    invariant(index >= this.match, 'match never decreases');
    if (this.flow.state === 'replicate') this.flow.window.release(index);
    this.setPaused(false);
    this.match = index;
    if (this.next <= index) this.next = index + 1;
  }

  status(): ProgressStatus {
    const { flow } = this;
    const window = flow.state === 'replicate' ? flow.window : undefined;
    return {
      id: this.id,
      state: flow.state,
      match: this.match,
      next: this.next,
      recentActive: this.active,
      learner: this.learner,
      paused: flow.paused,
      inflightMessages: window?.messages ?? 0,
      inflightBytes: window?.bytes ?? 0,
      inflightFull: window?.full ?? false,
      pendingSnapshot: flow.state === 'snapshot' ? flow.index : 0,
    };
  }
}
