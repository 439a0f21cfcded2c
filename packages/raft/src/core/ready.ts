import type { LogFront } from './log-on-disk.js';
import type { ConfState, Entry, Index, Message, NodeId, SnapshotMeta, Term } from './messages.js';
import type { Trace } from './trace-event.js';

/** A member's role in its term. A pre-candidate checks that it could win before it raises the term (thesis §9.6). */
export type Role = 'follower' | 'preCandidate' | 'candidate' | 'leader';

/** The state that must survive a crash, besides the log. A `vote` of 0 means no vote in this term. */
export interface HardState {
  readonly term: Term;
  readonly vote: NodeId;
  readonly commit: Index;
}

/**
 * A batch to write to disk, in `seq` order.
 *
 * Its entries replace the log from `entries[0].index` onward. Once the whole batch is durable, the driver calls
 * `RaftCore.appendDurable(seq)`. Only then does the core send the messages that depend on it.
 */
export interface AppendBatch {
  readonly seq: number;
  readonly hardState?: HardState;
  readonly entries: readonly Entry[];
  /** A received snapshot that becomes the start of the log. Write its mark before anything that follows it. */
  readonly snapshot?: SnapshotMeta;
  /**
   * False if only the commit index advanced, and not past a membership change. Such a batch needs no sync of its own
   * (etcd's MustSync rule).
   */
  readonly mustSync: boolean;
}

/** A read that may be served once the state machine has applied `index`. Without `index`, it was refused: retry it. */
export interface ReadState {
  /** The token passed to `RaftCore.readIndex`. */
  readonly token: number;
  readonly index?: Index;
}

/** The effects that the driver must perform, returned once by `RaftCore.ready()`. */
export interface Ready {
  /** Present when the leader, the role or the term changed. */
  readonly soft?: { readonly leader: NodeId; readonly role: Role; readonly term: Term };
  /** May be sent immediately, in parallel with the local write (thesis §10.2.1). Ordered by recipient. */
  readonly send: readonly Message[];
  readonly append?: AppendBatch;
  /** Committed entries in order, each delivered exactly once. */
  readonly committed: readonly Entry[];
  readonly reads: readonly ReadState[];
  /**
   * Present when `send` has heartbeats with a new position. A driver that uses leases records the time before it sends
   * them. `RaftCore.leasePosition` is the newest position that a quorum has confirmed.
   */
  readonly position?: number;
  /** Members that need a snapshot: the driver starts a transfer and answers with `reportSnapshot`. */
  readonly snapshotsTo: readonly NodeId[];
  /**
   * Positions from which to read the log back from disk, for lagging members. Answer each with `RaftCore.fetched`. Only
   * used if `CoreConfig.memoryBytes` is set.
   */
  readonly fetches?: readonly { readonly index: Index; readonly term: Term }[];
}

/**
 * One step of a membership change. `addVoter` also promotes a learner, `addLearner` also demotes a voter; an `id` of 0
 * stands for the index of the change's own entry.
 */
export interface ConfChangeStep {
  readonly op: 'addVoter' | 'addLearner' | 'remove';
  readonly id: NodeId;
}

/**
 * A membership change (thesis §4.3).
 *
 * - `auto`: joint only if more than one voter changes. The leader leaves the joint configuration automatically.
 * - `implicit`: always joint, and left automatically.
 * - `explicit`: always joint, and left by another change without steps.
 * - `forced`: the new configuration has only the voters that the steps add. No quorum of the old one has agreed, so it
 *   is never proposed. Only the offline recovery from a lost quorum writes one.
 */
export interface ConfChange {
  readonly transition: 'auto' | 'implicit' | 'explicit' | 'forced';
  readonly steps: readonly ConfChangeStep[];
}

/** Why a proposal was refused. No part of it is in the log. */
export type RefusalReason =
  /** Another member leads. The result's `leader` names it. */
  | 'notLeader'
  /** No leader is known. */
  | 'noLeader'
  /** A leadership transfer is in progress, for at most one election timeout. */
  | 'transferring'
  /** The uncommitted entries have reached `maxUncommittedBytes`. */
  | 'quota'
  /** This member is no longer part of the configuration. */
  | 'removed'
  /** An earlier membership change is not applied yet. */
  | 'pending'
  /** A joint configuration has to be left first. */
  | 'inJoint'
  /** There is no joint configuration to leave. */
  | 'notInJoint'
  /** A new leader has not yet applied the entries of earlier terms, which may include a change. */
  | 'notCurrentTerm'
  /** The change would leave no voter. */
  | 'noVoters'
  /** A forced change can only be made offline. */
  | 'forced';

/** Whether a leader appended a proposal to its log. An appended entry may still never commit. */
export type ProposeResult =
  | { readonly ok: true; readonly term: Term; readonly index: Index }
  | { readonly ok: false; readonly reason: RefusalReason; readonly leader?: NodeId };

/** One follower as the leader sees it (invariant: 0 <= match < next). */
export interface ProgressStatus {
  readonly id: NodeId;
  readonly state: 'probe' | 'replicate' | 'snapshot';
  readonly match: Index;
  readonly next: Index;
  readonly recentActive: boolean;
  readonly learner: boolean;
  /** Nothing more is sent until the follower responds. */
  readonly paused: boolean;
  readonly inflightMessages: number;
  readonly inflightBytes: number;
  readonly inflightFull: boolean;
  /** While `state` is `snapshot`: the highest index that the snapshot in flight may have. Otherwise 0. */
  readonly pendingSnapshot: Index;
}

/** A copy of the core's state, for status and metrics. */
export interface CoreStatus {
  readonly id: NodeId;
  readonly role: Role;
  readonly term: Term;
  readonly vote: NodeId;
  readonly leader: NodeId;
  readonly commit: Index;
  readonly applied: Index;
  readonly lastIndex: Index;
  readonly firstIndex: Index;
  readonly transferee: NodeId;
  readonly conf: ConfState;
  /** Empty unless this member leads. */
  readonly progress: readonly ProgressStatus[];
}

/** Returns integers in [0, n). It is the core's only source of randomness, which the simulator seeds. */
export interface Random {
  nextInt(n: number): number;
}

/** Timing in ticks, and limits. `defaultCoreConfig` has safe values. */
export interface CoreConfig {
  /** Ticks without a leader before a follower campaigns. The actual timeout is random in [n, 2n). Default 10. */
  readonly electionTicks: number;
  /** Ticks between two heartbeats of a leader; fewer than `electionTicks`. Default 1. */
  readonly heartbeatTicks: number;
  /** A member checks that it could win before it raises the term (thesis §9.6). Default true. */
  readonly preVote: boolean;
  /**
   * A leader steps down after an election timeout without an active quorum, and members with a live leader ignore other
   * candidates (thesis §6.2, §4.2.3). Default true.
   */
  readonly checkQuorum: boolean;
  /** A leader that is removed or demoted steps down when it applies that. Default true. */
  readonly stepDownOnRemoval: boolean;
  /** Bytes of entry data in one append message; one entry always fits. Default 256 KiB. */
  readonly maxAppendBytes: number;
  /** Append messages in flight to one follower. Default 256. */
  readonly maxInflightMessages: number;
  /** Bytes in flight to one follower. Default 4 MiB. */
  readonly maxInflightBytes: number;
  /**
   * Bytes proposed and not yet applied on a leader. Beyond it, proposals are refused with `quota`, but the first one is
   * always accepted. Default 64 MiB.
   */
  readonly maxUncommittedBytes: number;
  /** Bytes of committed entries in one Ready; one entry always fits. Default 4 MiB. */
  readonly maxCommittedBytes: number;
  /**
   * Bytes of committed entries that may wait for a follower's state machine, counting 256 extra per entry. Beyond it,
   * the follower withholds its acknowledgements. Default 192 MiB.
   */
  readonly maxUnappliedBytes?: number;
  /** The Raft group of this core. Messages of other groups are dropped. Default 0. */
  readonly group: number;
  /**
   * For lease reads: how long, in ms of its own clock, this member supports no other candidate after a heartbeat. As a
   * leader it requires promises of the same length. It must not exceed the minimum duration of `electionTicks` ticks.
   * Default 0: no promises and no leases.
   */
  readonly leasePromiseMs?: number;
  /** How much this member is preferred as leader: 0, the default, to 100. Takes effect where `checkQuorum` is on. */
  readonly leaderPriority?: number;
  /**
   * The most bytes of applied entries kept in memory, counting 256 extra per entry. Others are read back from disk for
   * lagging members. By default, all entries since the last snapshot stay in memory.
   */
  readonly memoryBytes?: number;
  /** Sends an empty append before a snapshot, so that the receiver learns how far behind it is. Default false. */
  readonly tellsOfSnapshots?: boolean;
  /**
   * Assumes that an unanswered message may be in transit. A probe is repeated without its entries, a forwarded read
   * stays valid ten times as long, and a leadership transfer gets more time while its target catches up. Default false.
   */
  readonly slowLinks?: boolean;
  /**
   * Appends membership changes without checking them against the active configuration. Only for a host that itself
   * ensures that one change is applied before it proposes the next. Default false.
   */
  readonly trustConfChanges?: boolean;
}

/** The durable state that the core starts from. */
export interface CoreInit {
  readonly id: NodeId;
  readonly config: CoreConfig;
  readonly random: Random;
  readonly hardState: HardState;
  /** The configuration at `applied`. */
  readonly conf: ConfState;
  /** Index and term of the last entry that is no longer in the log (0, 0 for a log that starts at 1). */
  readonly start: { readonly index: Index; readonly term: Term };
  /** The durable entries after `start`, or after `front` if it is set, without gaps. */
  readonly entries: readonly Entry[];
  /** The part of the log before `entries` that stayed on disk. It and the entry after it must be applied. */
  readonly front?: LogFront;
  /** The last entry that the state machine has applied. Delivery of committed entries starts after it. */
  readonly applied: Index;
  /** Receives events for validation against the TLA+ specification. Without it, no events are created. */
  readonly trace?: Trace;
}
