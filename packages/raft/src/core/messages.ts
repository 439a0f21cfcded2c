/** A member's id: a positive safe integer, the log index of the entry that added it. 0 means "none". */
export type NodeId = number;
/** An election term. */
export type Term = number;
/** A position in the log; the first entry has index 1. */
export type Index = number;

/**
 * A log entry. An `empty` entry starts a term, a `conf` entry changes the membership, and a `normal` entry carries
 * application data.
 */
export interface Entry {
  readonly term: Term;
  readonly index: Index;
  readonly kind: 'normal' | 'conf' | 'empty';
  readonly data: Uint8Array;
}

/**
 * A membership configuration. If `votersOutgoing` is not empty, it is a joint configuration and needs a majority of
 * both voter sets (Raft thesis §4.3).
 */
export interface ConfState {
  /** The voters. In a joint configuration, the incoming set. */
  readonly voters: readonly NodeId[];
  /** The outgoing voter set. Empty unless the configuration is joint. */
  readonly votersOutgoing: readonly NodeId[];
  /** Members that replicate the log but do not vote. */
  readonly learners: readonly NodeId[];
  /** Outgoing voters that become learners when the joint configuration ends. */
  readonly learnersNext: readonly NodeId[];
  /** Whether the leader ends the joint configuration automatically once it is applied. */
  readonly autoLeave: boolean;
}

/** Identifies a snapshot by its last entry and the configuration at that entry. `size` is in bytes. */
export interface SnapshotMeta {
  readonly index: Index;
  readonly term: Term;
  readonly conf: ConfState;
  readonly size: number;
}

interface Head {
  readonly group: number;
  readonly from: NodeId;
  readonly to: NodeId;
  readonly term: Term;
}

/** A Raft message between members, opaque to a transport. Ticks and local disk acknowledgements are not messages. */
export type Message = Head &
  (
    | {
        readonly type: 'append';
        /** The index before the first of `entries`. The two logs must match there. */
        readonly prevIndex: Index;
        readonly prevTerm: Term;
        readonly commit: Index;
        readonly entries: readonly Entry[];
      }
    | {
        readonly type: 'appendResponse';
        /** The sender's log is durable up to this index. With `reject`, the `prevIndex` that did not match. */
        readonly index: Index;
        readonly reject: boolean;
        /** With `reject`: the highest index at which the logs may still match, and the sender's term at that index. */
        readonly rejectHint?: Index;
        readonly logTerm?: Term;
      }
    /** `context` is an increasing position for reads or leases, or 0. The response echoes it. */
    | { readonly type: 'heartbeat'; readonly commit: Index; readonly context: number }
    | {
        readonly type: 'heartbeatResponse';
        readonly context: number;
        /**
         * For this many ms after the heartbeat, by its own clock, the sender supports no other candidate, except in a
         * leadership transfer. Sent only by members with lease reads enabled.
         */
        readonly promiseMs?: number;
        /** The sender's leader priority. Default 0. */
        readonly priority?: number;
      }
    | {
        readonly type: 'vote' | 'preVote';
        readonly lastIndex: Index;
        readonly lastTerm: Term;
        /** Marks an election for a leadership transfer, which overrides leader stickiness and lease promises. */
        readonly transfer?: boolean;
      }
    | { readonly type: 'voteResponse' | 'preVoteResponse'; readonly reject: boolean }
    /** Entries for the leader to append. It assigns their terms and indexes. */
    | { readonly type: 'propose'; readonly entries: readonly Entry[] }
    /** A read forwarded to the leader, and its response. Without `index`, it was refused and may be retried. */
    | { readonly type: 'readIndex' | 'readIndexResponse'; readonly context: number; readonly index?: Index }
    /** Tells the target of a leadership transfer to campaign immediately. */
    | { readonly type: 'timeoutNow' }
    /** Asks the leader to transfer leadership to `target`, or with 0 to a voter of its choice. */
    | { readonly type: 'transferLeader'; readonly target: NodeId }
  );
