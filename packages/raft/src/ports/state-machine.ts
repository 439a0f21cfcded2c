import type { ConfState, Index, NodeId, Term } from '../core/messages.js';

/** A decoded committed entry: the commands from one event-loop iteration of the leader, and their timestamp. */
export interface CommittedEntry {
  readonly index: Index;
  readonly term: Term;
  /**
   * Log time in ms. It never decreases, and pauses while there is no leader. It is 0 in the empty entry that starts a
   * term. An entry with a timestamp and no commands only advances time.
   */
  readonly stampMs: number;
  /** The leader's wall-clock time in ms since the Unix epoch. Informational: apply never compares it. */
  readonly wallMs: number;
  readonly commands: readonly Uint8Array[];
}

/** A member's record in the cluster state. `data` (name, address, incarnation) is opaque to Raft. */
export interface MemberRecord {
  readonly id: NodeId;
  readonly data: Uint8Array;
}

/** The configuration and the member records. The state machine stores them with the entry that produced them. */
export interface ClusterState {
  readonly conf: ConfState;
  readonly members: readonly MemberRecord[];
}

/** The callbacks through which a state machine notifies its driver. */
export interface StateMachineHost {
  /**
   * Reports a durable checkpoint at this entry, so the log before the *previous* checkpoint can be discarded.
   *
   * Call it in index order, on the driver's thread. Never call it from inside `prepare`, `apply`, `applyCluster` or
   * `installSnapshot`, because it truncates the log that the driver is reading.
   */
  checkpointed(at: { readonly index: Index; readonly term: Term }): void;
  /** Reports a fatal error. The peer leaves the quorum and applies nothing more. The application keeps running. */
  failed(error: Error): void;
  /** The log time that the driver knows, including time since the last entry. `apply` must never read it. */
  logTimeMs?(): number;
}

/**
 * The replicated state that committed entries are applied to.
 *
 * `apply` must be synchronous and deterministic: no clock, randomness or waiting for I/O. `prepare` loads what it needs
 * from disk, while the entry is still being synced.
 *
 * The driver makes all calls from one thread:
 *
 * - First `applied` and `cluster`, then `attach` once.
 * - For each entry, in index order without gaps: `prepare` (until it returns true) and `apply`, or `applyCluster`.
 * - `logDurable` at any time between those.
 *
 * The code that opened the machine calls `close`; the driver does not.
 *
 * Throwing from `apply` stops the node, so throw only for broken invariants. Refuse an invalid command through its
 * result.
 */
export interface StateMachine {
  /** The last applied entry. After a restart, that of the last durable checkpoint. */
  applied(): { readonly index: Index; readonly term: Term };
  /** The cluster state as of `applied()`, or `undefined` if the machine has never had one. */
  cluster(): ClusterState | undefined;
  /** Log time as of the last applied entry, in ms: the largest timestamp applied. */
  logTimeMs(): number;
  /** Called once, before the first entry. The machine reports nothing before this call. */
  attach(host: StateMachineHost): void;
  /**
   * Loads what `apply` needs for this entry. One entry is prepared at a time. If a snapshot is installed meanwhile, the
   * entry is never applied and a late `ready` is ignored.
   *
   * @returns true if `apply` can run now. Otherwise the machine must call `ready` once, asynchronously, and the driver
   *   calls `prepare` again.
   */
  prepare(entry: CommittedEntry, ready: () => void): boolean;
  /**
   * Reports disk progress. Returns `undefined` unless `prepare`, or the machine's backpressure, is waiting for the
   * disk. Otherwise returns a number that changes whenever an awaited operation completes.
   *
   * The driver polls it on every tick, to tell a slow disk from a stalled one. Without this method, only `ready` counts
   * as progress.
   */
  diskWait?(): number | undefined;
  /**
   * A prefetch hint: this entry is being appended, or is queued behind one that is loading. The machine may start its
   * disk reads early. `prepare` later receives the same object.
   *
   * The entry may never be applied, and others may come first. The result of `apply` must not depend on the hint.
   */
  foresee?(entry: CommittedEntry): void;
  /** Applies an entry. Its commands are views of shared bytes: do not modify them, and copy what you keep. */
  apply(entry: CommittedEntry): void;
  /** Records a membership change that was applied at this entry. */
  applyCluster(at: { readonly index: Index; readonly term: Term }, state: ClusterState): void;
  /**
   * Reports that the local log is durable up to `index`. A checkpoint must never be ahead of it. The index decreases
   * when a new leader overwrites entries.
   */
  logDurable(index: Index): void;
  /** Resolves once all of the machine's work has stopped. The host is not called afterwards. Idempotent. */
  close(): Promise<void>;
}
