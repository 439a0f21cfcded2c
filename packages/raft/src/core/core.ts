import { CoterieError } from '@coterie/errors';
import { applied, applyConfChange } from './apply.js';
import { validateCoreConfig } from './config.js';
import { drain, hasEffects, onDurable } from './drain.js';
import { onFetched } from './fetching.js';
import { startElection, isOnlyVoter, learnCommit } from './election.js';
import { onSnapshotEnded, onUnreachable } from './feedback.js';
import { forgetLeader } from './follower.js';
import { leasePosition } from './lease.js';
import type { LogPoint } from './log.js';
import type { ConfState, Entry, Index, Message, NodeId, SnapshotMeta, Term } from './messages.js';
import { propose, proposeConfChange, whyNotPropose } from './proposals.js';
import { readIndex } from './read-index.js';
import type {
  ConfChange,
  CoreInit,
  CoreStatus,
  ProgressStatus,
  ProposeResult,
  Ready,
  RefusalReason,
  Role,
} from './ready.js';
import { stepDown } from './role-change.js';
import { restoreSnapshot } from './snapshots.js';
import { CoreState } from './state.js';
import { reportArriving, step, tick } from './step.js';
import { traceSnapshot } from './trace.js';
import { transferLeadership } from './transfer.js';

/**
 * Raft as a deterministic function of its inputs: no clock, timer, promise or I/O, and only injected randomness.
 *
 * A driver feeds it messages, ticks and proposals, and reports durable writes and applied entries. After each
 * event-loop iteration it drains `ready()` and performs the effects. Storage is always asynchronous: entries are sent
 * to other members while the local write is pending, but a message that depends on the local disk (a vote, an
 * acknowledgement) is sent only after `appendDurable`.
 *
 * A simulator that controls the inputs therefore controls every interleaving.
 */
export class RaftCore {
  private readonly state: CoreState;

  /**
   * @param init the durable state of the previous process, or an empty state
   * @throws CoterieError ERR_INVALID_ARGUMENT for an invalid configuration or id; ERR_CORRUPT for inconsistent durable
   *   state (a gap in the log, a commit index beyond its end, an entry with a later term than the hard state's)
   */
  constructor(init: CoreInit) {
    validateCoreConfig(init.config);
    if (!Number.isSafeInteger(init.id) || init.id <= 0) {
      throw new CoterieError('ERR_INVALID_ARGUMENT', { message: `no member id: ${String(init.id)}`, argument: 'id' });
    }
    this.state = new CoreState(init);
    const lastTerm = init.entries.at(-1)?.term ?? 0;
    if (lastTerm > init.hardState.term) {
      // Term and log share one ordered stream, so this cannot come from a crash.
      const message = `the log ends in term ${lastTerm}, the hard state knows ${init.hardState.term}`;
      throw new CoterieError('ERR_CORRUPT', { message });
    }
  }

  get id(): NodeId {
    return this.state.id;
  }

  get role(): Role {
    return this.state.role;
  }

  get term(): Term {
    return this.state.term;
  }

  /** The leader of the current term, or 0 if unknown. */
  get leader(): NodeId {
    return this.state.leader;
  }

  get isLeader(): boolean {
    return this.state.role === 'leader';
  }

  /**
   * The newest position (see `Ready.position`) that a lease may be based on: a quorum of the active configuration has
   * confirmed it in this term and promised to support no other candidate. 0 if there is none. It can decrease.
   */
  get leasePosition(): number {
    return leasePosition(this.state);
  }

  get commit(): Index {
    return this.state.log.commit;
  }

  /** The memory of the committed entries that are not applied. */
  get unappliedBytes(): number {
    return this.state.log.unapplied;
  }

  /** The highest index known to be committed, even if the local log does not have it. */
  get heardCommit(): Index {
    return Math.max(this.state.heardCommit, this.state.log.commit);
  }

  /** Records that `index` is committed, because another member has a snapshot up to it. */
  hearCommit(index: Index): void {
    this.state.heardCommit = Math.max(this.state.heardCommit, index);
  }

  /**
   * Reports that another member, in `senderTerm`, has committed `entry`. A driver should send this along with vote
   * requests and responses. Otherwise a member that missed the commit of a membership change may not be electable.
   *
   * @returns whether that committed a membership change locally. If not, nothing changed
   */
  learnCommit(entry: LogPoint, senderTerm: Term): boolean {
    return learnCommit(this.state, entry, senderTerm);
  }

  /** The index up to which the current log is durable locally. It decreases when a new leader overwrites entries. */
  get durableIndex(): Index {
    return this.state.durability.index;
  }

  /** The term that is durable locally. */
  get durableTerm(): Term {
    return this.state.durability.term;
  }

  get firstIndex(): Index {
    return this.state.log.firstIndex;
  }

  get lastIndex(): Index {
    return this.state.log.lastIndex;
  }

  /** The target of the current leadership transfer, or 0. */
  get transferee(): NodeId {
    return this.state.transferee;
  }

  /** A member's match index. Undefined for a non-member, and unless this member leads. */
  matchOf(id: NodeId): Index | undefined {
    return this.isLeader ? this.state.members.get(id)?.match : undefined;
  }

  /** On a leader, calls `visit` with each member's replication state, without allocating. */
  visitProgress(visit: (id: NodeId, state: ProgressStatus['state'], match: Index) => void): void {
    if (!this.isLeader) return;
    for (const { id, flow, match } of this.state.members.all) visit(id, flow.state, match);
  }

  /** Why a proposal of this size would be refused now, or undefined if it would be accepted. */
  whyNotPropose(bytes: number): RefusalReason | undefined {
    return whyNotPropose(this.state, bytes);
  }

  /** The lowest index that is followed by at most `entries` entries and `bytes` bytes, up to `through`. */
  windowBefore(through: Index, entries: number, bytes: number): Index {
    return this.state.log.windowBefore(through, entries, bytes);
  }

  /** The log's data size in bytes, in memory and on disk. */
  get entriesBytes(): number {
    return this.state.log.bytes;
  }

  /**
   * The data size of the entries after `from` up to `through`. Accurate to 64 KiB for entries that are only on disk.
   */
  bytesBetween(from: Index, through: Index): number {
    return this.state.log.bytesBetween(from, through);
  }

  /** The active configuration: that of the last applied change or snapshot. */
  get conf(): ConfState {
    return this.state.members.conf;
  }

  /** Whether no other member could lead. See `isOnlyVoter` in election.ts. */
  get isOnlyVoter(): boolean {
    return isOnlyVoter(this.state);
  }

  /** The term of an entry, or undefined if it is compacted or missing. */
  termAt(index: Index): Term | undefined {
    return this.state.log.termAt(index);
  }

  /** An entry that is still in memory. Use `termAt` to test whether an entry exists. */
  entryAt(index: Index): Entry | undefined {
    return this.state.log.entryAt(index);
  }

  /** Handles a message from the network. Drops malformed and misaddressed messages without throwing. */
  step(message: Message): void {
    step(this.state, message);
  }

  /** Advances logical time by one tick. */
  tick(): void {
    tick(this.state);
  }

  /**
   * Proposes one normal entry for each item of `data`, all or none.
   *
   * @returns the term and index of the first entry. An accepted entry may still never commit
   * @throws CoterieError ERR_INVALID_ARGUMENT if `data` is empty
   */
  propose(data: readonly Uint8Array[]): ProposeResult {
    return propose(this.state, data);
  }

  /**
   * Proposes a membership change.
   *
   * @param data from `encodeConfChange`
   * @throws CoterieError ERR_INVALID_ARGUMENT if `data` is not a Uint8Array, ERR_CORRUPT if it is not an encoded change
   */
  proposeConfChange(data: Uint8Array): ProposeResult {
    return proposeConfChange(this.state, data);
  }

  /**
   * Activates the committed change of entry `at`. Call it when that entry is applied, before `applied(at)`. The result
   * is the same on every member, and an invalid change is a no-op.
   *
   * @param change with every id 0 replaced by the entry's index
   */
  applyConfChange(change: ConfChange, at: Index): ConfState {
    return applyConfChange(this.state, change, at);
  }

  /** Reports that all entries up to `index` are applied. */
  applied(index: Index): void {
    applied(this.state, index);
  }

  /**
   * Reports that the batch `seq` of `Ready.append` and all earlier ones are durable. If the batch has a snapshot,
   * install it in the state machine first, because the entries after it are delivered from now on.
   */
  appendDurable(seq: number): void {
    onDurable(this.state, seq);
  }

  /**
   * Offers a received snapshot that is durable but not installed. `from` gets a response either way.
   *
   * @returns true if it becomes the start of the log, and the next `Ready.append` carries its mark; false if this
   *   member already has that state
   */
  restoreSnapshot(meta: SnapshotMeta, from: NodeId): boolean {
    return restoreSnapshot(this.state, meta, from);
  }

  /** Requests the index for a linearizable read, on a leader or a follower. The result arrives in `Ready.reads`. */
  readIndex(token: number): void {
    readIndex(this.state, token);
  }

  /** Makes this leader answer no read until it is told otherwise, or its role changes. */
  holdReads(held: boolean): void {
    this.state.readsHeld = held;
  }

  /**
   * Transfers leadership to `to`, or with 0 to the most suitable voter. A follower forwards the request to its leader,
   * best effort. Watch `leader` for the outcome.
   *
   * @returns whether a transfer was started or requested; false if the target cannot lead or there is no leader
   */
  transferLeadership(to: NodeId): boolean {
    return transferLeadership(this.state, to);
  }

  /** Starts an election now, with a pre-vote if configured. No effect on a leader or a member that cannot lead. */
  campaign(): void {
    startElection(this.state);
  }

  /**
   * Reports that the leader is gone, so that this follower stops rejecting other candidates. No effect during a lease
   * promise.
   */
  forgetLeader(): void {
    forgetLeader(this.state);
  }

  /**
   * Sets whether this member may campaign (initially true). A member with a stalled state machine still votes and
   * acknowledges, but neither campaigns nor accepts a leadership transfer. A leader keeps leading: see `stepDown`.
   */
  setFit(fit: boolean): void {
    this.state.fit = fit;
  }

  /** Turns a leader into a follower without a leader, in the same term. */
  stepDown(): void {
    const s = this.state;
    if (s.role === 'leader') stepDown(s);
  }

  /** The transport could not deliver to `id`. */
  reportUnreachable(id: NodeId): void {
    onUnreachable(this.state, id);
  }

  /** Counts data from a member as a sign of life, although no message is complete yet. It confirms no read or lease. */
  reportArriving(id: NodeId): void {
    reportArriving(this.state, id);
  }

  /**
   * Records in the trace that a snapshot up to `index` is being sent to `to`. The trace must have it before it arrives.
   * Call it only when `ready()` has been drained.
   */
  snapshotLeaves(to: NodeId, index: Index): void {
    if (this.isLeader) traceSnapshot(this.state, 'Send', to, index);
  }

  /**
   * Reports the end of a transfer requested by `Ready.snapshotsTo`. Until it is reported, `id` is sent nothing more.
   */
  reportSnapshot(id: NodeId, ok: boolean): void {
    onSnapshotEnded(this.state, id, ok);
  }

  /**
   * Answers `Ready.fetches` with one or more entries read from disk, starting at `from`. Pass no entries if they were
   * released or cannot be read. Members that need them then get a snapshot.
   */
  fetched(from: Index, entries: readonly Entry[]): void {
    onFetched(this.state, from, entries);
  }

  /** Drops entries up to `through` from memory. They must be applied; `termAt(through)` stays readable. */
  compact(through: Index): void {
    this.state.log.compact(through);
  }

  hasReady(): boolean {
    return hasEffects(this.state);
  }

  /** Returns the pending effects. Each is returned only once. */
  ready(): Ready {
    return drain(this.state);
  }

  /** A copy of the state, for diagnostics and metrics. */
  status(): CoreStatus {
    const s = this.state;
    return {
      id: s.id,
      role: s.role,
      term: s.term,
      vote: s.vote,
      leader: s.leader,
      commit: s.log.commit,
      applied: s.log.applied,
      lastIndex: s.log.lastIndex,
      firstIndex: s.log.firstIndex,
      transferee: s.transferee,
      conf: s.members.conf,
      progress: s.role === 'leader' ? s.members.all.map((member) => member.status()) : [],
    };
  }
}
