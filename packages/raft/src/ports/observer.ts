import type { ConfState, Index, NodeId, Term } from '../core/messages.js';
import type { RefusalReason, Role } from '../core/ready.js';

/**
 * An event that a driver reports as it happens. Handlers must not throw or call back into the driver.
 *
 * An index, term or id of 0 means "none".
 */
export type RaftEvent =
  /** Role, term or known leader changed. */
  | { readonly type: 'role'; readonly role: Role; readonly term: Term; readonly leader: NodeId }
  /** The term, vote and commit index that the local disk now holds. */
  | { readonly type: 'hardState'; readonly term: Term; readonly vote: NodeId; readonly commit: Index }
  /** A batch was given to the log, or is durable: entries `first` to `last`, the last one of `term`. */
  | {
      readonly type: 'append';
      readonly action: 'started' | 'durable';
      readonly seq: number;
      readonly first: Index;
      readonly last: Index;
      readonly term: Term;
      readonly mustSync: boolean;
    }
  /** The current log is durable locally up to this index. It decreases when a new leader overwrites entries. */
  | { readonly type: 'durable'; readonly index: Index }
  /** The commit index moved; `term` is of that entry. */
  | { readonly type: 'commit'; readonly index: Index; readonly term: Term }
  /** A configuration is in force. */
  | { readonly type: 'conf'; readonly index: Index; readonly conf: ConfState }
  | { readonly type: 'applied'; readonly index: Index }
  /** A member's replication state has changed on this leader. */
  | {
      readonly type: 'progress';
      readonly peer: NodeId;
      readonly state: 'probe' | 'replicate' | 'snapshot';
      readonly match: Index;
    }
  /** A snapshot to a member (`begun`, then `sent` or `failed`), or from one (`received`, then perhaps `installed`). */
  | {
      readonly type: 'snapshot';
      readonly action: 'begun' | 'sent' | 'failed' | 'received' | 'installed';
      readonly peer: NodeId;
      readonly index: Index;
    }
  /** A leadership transfer has begun, or has ended because another member leads or this one gave up. */
  | { readonly type: 'transfer'; readonly action: 'begun' | 'ended'; readonly to: NodeId }
  /** The leader has confirmed an index for `reads` reads of this member. */
  | { readonly type: 'readRound'; readonly index: Index; readonly reads: number }
  /**
   * The core refuses proposals for now, and `commands` commands are queued. They are proposed later, or dropped if the
   * leader changes. With the reason `removed`, they are dropped.
   */
  | { readonly type: 'refused'; readonly reason: RefusalReason; readonly commands: number }
  /** The member has stopped itself. */
  | { readonly type: 'failed'; readonly error: Error };

/** Receives one driver's events, in order, as they happen. */
export type Observer = (event: RaftEvent) => void;

/**
 * Further events. They are not part of {@link RaftEvent}, because released observers may handle that union
 * exhaustively. Ignore types that you do not know.
 */
export type RaftNotice =
  /**
   * A member that needs a snapshot does not keep up with the writes. `throttled`: this leader has begun to slow them.
   * `logLimit`, `timeLimit`: it has stopped retaining the log for the member, which may need another snapshot.
   */
  | {
      readonly type: 'catchUp';
      readonly action: 'throttled' | 'logLimit' | 'timeLimit';
      readonly peer: NodeId;
      /** Set with `throttled` if it needs no snapshot, but has slowed a faster majority for ten seconds. */
      readonly bytesPerSecond?: number;
    }
  /** In an election, another member has reported the commit of a membership change, or a later log time. */
  | { readonly type: 'hint'; readonly action: 'commit' | 'logTime' };
