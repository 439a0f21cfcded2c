import { CoterieError } from '@coterie/errors';
import type { Entry, Index, Message, NodeId, SnapshotMeta } from '../core/messages.js';
import type { ConfChange, CoreStatus, ProposeResult } from '../core/ready.js';
import type { LogTimeNote } from './log-time.js';
import type { SnapshotSink } from '../ports/snapshot-store.js';
import type { ClusterState } from '../ports/state-machine.js';
import type { UnreachableReason } from '../ports/transport.js';
import { proposeChange } from './leader-removal.js';
import type { SubmitResult } from './command-intake.js';
import { decodeHint } from './election-hints.js';
import { encodeMemberChange } from './member-records.js';
import type { NodeParts } from './node-parts.js';
import type { ReadPolicy, ReadWaiter } from './reads.js';
import { TurnLoop } from './turn-loop.js';

/** The number of entries sampled to estimate the size of others. */
const sampledEntries = 16;
/** A member's responses may wait behind a series of forwarded frames of this size. An election hint is smaller. */
const bulkBytes = 1024;

/** The result of asking a {@link RaftNode} for a membership change. `closed` means that the member has stopped. */
export type ChangeResult = ProposeResult | { readonly ok: false; readonly reason: 'closed'; readonly leader?: never };

/**
 * One member of a Raft group, as its application, transport and operator use it. Events are handled one at a time. An
 * error in a handler stops this member (the observer's `failed` event) and never reaches the caller.
 */
export class RaftNode {
  readonly #loop: TurnLoop;
  readonly #parts: NodeParts;
  /** When bulk data from the leader was last arriving. */
  #arrivingMs = -Infinity;

  /** @throws CoterieError ERR_CORRUPT for inconsistent durable state, ERR_INVALID_ARGUMENT */
  constructor(parts: NodeParts) {
    this.#parts = parts;
    this.#loop = new TurnLoop(parts);
  }

  // ---------------------------------------------------------------------------------------------------------- commands

  /**
   * Submits commands. A leader batches those of one event-loop iteration into an entry, and a follower forwards them.
   *
   * Best effort: an accepted command may still be lost with a connection or a leader. The caller must make retries
   * recognizable (by a session and sequence number in the command), and sees the outcome when its replica applies it.
   *
   * A leader that cannot propose now (`maxUncommittedBytes`, a transfer) queues them in order until it can or no longer
   * leads, and emits a `refused` event.
   *
   * @returns whether they were accepted, or why not. If not, none of them was sent or queued
   */
  submit(commands: readonly Uint8Array[]): SubmitResult {
    return this.#loop.stopped ? { ok: false, reason: 'closed' } : this.#loop.intake.submit(commands);
  }

  /**
   * Handles bytes from another member's node: forwarded commands, or an election hint. A non-leader drops commands, and
   * the sender retries with the next leader.
   */
  receiveForwarded(bytes: Uint8Array, from: NodeId = 0): void {
    this.#loop.intake.heard(from, true);
    if (this.isLeader && bytes.length >= bulkBytes) this.arriving(from);
    const hint = decodeHint(bytes);
    if (hint !== undefined) this.#loop.event(() => this.#loop.hints.take(hint, from));
    else if (!this.#loop.stopped) this.#loop.intake.receiveForwarded(bytes);
  }

  /**
   * Waits until a read of the local state machine is linearizable. `settle` is called once.
   *
   * @param policy with `index`, the default, the leader confirms its leadership with a round of heartbeats (thesis
   *   §6.4). With `lease`, a leader with a valid lease skips the round, and may call `settle` synchronously. Other
   *   members fall back to `index`
   */
  read(waiter: ReadWaiter, policy: ReadPolicy = 'index'): void {
    if (this.#loop.stopped) {
      waiter.settle(new CoterieError('ERR_CLOSED', { message: 'the member has stopped' }), 0);
      return;
    }
    // With a valid lease, no other leader has committed anything, so our commit index is the newest.
    if (policy === 'lease' && this.leaseHeld) {
      this.#loop.reads.addConfirmed(waiter, this.#loop.core.commit, this.#loop.applier.applied);
      return;
    }
    this.#loop.reads.add(waiter);
    this.#loop.scheduleTurn();
  }

  /** Whether this member could serve a read by lease at this moment. */
  get leaseHeld(): boolean {
    return !this.#loop.stopped && this.#loop.lease.holds() && !this.#loop.writer.stalled;
  }

  /**
   * Proposes a membership change, which takes effect when it is applied. A step with id 0 adds a member under the
   * entry's index. A change that removes or demotes this leader starts a transfer and is refused with `transferring`.
   *
   * @param records for each step, the record of the member that it adds
   * @returns the entry's term and index, or why nothing was proposed: `closed` once this member has stopped
   * @throws CoterieError ERR_INVALID_ARGUMENT for a change that is never valid; nothing was proposed
   */
  changeMembership(change: ConfChange, records: readonly (Uint8Array | undefined)[]): ChangeResult {
    // The result if the event fails, which stops the member.
    let result: ChangeResult = { ok: false, reason: 'closed' };
    // Outside the event, so that an invalid argument throws to the caller instead of stopping the member.
    const data = encodeMemberChange(change, records);
    this.#loop.event(() => {
      result = proposeChange(this.#loop.core, change, data);
    });
    return result;
  }

  /**
   * Transfers leadership to a voter, which has one election timeout to catch up and take over. A follower forwards the
   * request to its leader, best effort.
   *
   * @param to 0 for the most suitable voter
   * @returns false if there is no leader, `to` already leads or is not a voter, or this member has stopped
   */
  transferLeadership(to: NodeId): boolean {
    let accepted = false;
    this.#loop.event(() => {
      accepted = this.#loop.core.transferLeadership(to);
    });
    return accepted;
  }

  // ----------------------------------------------------------------------------------------------------------- network

  /** Handles messages from other members. Drops malformed ones without throwing. */
  receive(messages: readonly Message[]): void {
    this.#loop.event(() => {
      for (const message of messages) {
        if (!isForDriver(message)) continue;
        this.#loop.core.step(message);
        this.#loop.heard(message);
        this.#loop.hints.received(message);
      }
    });
  }

  /** Reports that bulk data from a member is arriving. Its heartbeats, or its responses to them, wait behind that. */
  arriving(from: NodeId): void {
    if (from === this.leader) this.#arrivingMs = this.#parts.clock.now();
    this.#loop.event(() => {
      this.#loop.core.reportArriving(from);
      this.#loop.intake.heard(from);
    });
  }

  /** Opens a sink for an incoming snapshot. Rejects while another one is being received, or with the store's error. */
  receiveSnapshot(from: NodeId, meta: SnapshotMeta): Promise<SnapshotSink> {
    this.#loop.core.hearCommit(meta.index);
    return this.#loop.snapshots.receive(from, meta);
  }

  /**
   * Reports an unreachable member. If it is the leader, its process is probably gone, so this member campaigns after a
   * short jitter instead of a full election timeout. Pre-vote keeps that safe: members with a live leader refuse.
   */
  unreachable(id: NodeId, reason?: UnreachableReason): void {
    this.#loop.event(() => {
      this.#loop.core.reportUnreachable(id);
      // Only a refused connection shows that the process is gone. Dropped messages and broken links do not.
      if (reason !== 'refused') return;
      if (id !== this.#loop.core.leader || this.#loop.core.role !== 'follower') return;
      this.#loop.core.forgetLeader();
      this.#loop.campaign.soon();
    });
  }

  // ------------------------------------------------------------------------------------------------------------ status

  /** A copy of the core's state, for diagnostics and metrics. */
  status(): CoreStatus {
    return this.#loop.core.status();
  }

  /** The leader of the current term, or 0 if unknown. */
  get leader(): NodeId {
    return this.#loop.core.leader;
  }

  get term(): number {
    return this.#loop.core.term;
  }

  get isLeader(): boolean {
    return this.#loop.core.isLeader;
  }

  /** The last entry that the state machine has applied. */
  get appliedIndex(): Index {
    return this.#loop.applier.applied;
  }

  /** The least number of entries by which a follower lags. On a slow link, the commit index waits behind them. */
  lag(): number {
    if (this.isLeader || this.leader === 0) return 0;
    const { clock, options } = this.#parts;
    return Math.max(this.behind, Number(clock.now() - this.#arrivingMs < options.electionTimeoutMs));
  }

  /** The number of entries that are known to be committed but not applied locally. */
  get behind(): number {
    return Math.max(0, this.#loop.core.heardCommit - this.appliedIndex);
  }

  /** Their size in bytes, estimated from the newest entries in memory, because they may not have arrived yet. */
  get behindBytes(): number {
    const { core } = this.#loop;
    const { behind } = this;
    let [count, bytes] = [0, 0];
    for (; count < Math.min(behind, sampledEntries); count++) {
      const entry = core.entryAt(core.lastIndex - count);
      if (entry === undefined) break;
      bytes += entry.data.length;
    }
    return count === 0 ? 0 : (behind * bytes) / count;
  }

  /** The memory of those that have arrived. */
  unappliedBytes(): number {
    return this.#loop.core.unappliedBytes;
  }

  /** The last entry that is known to be committed. */
  get commitIndex(): Index {
    return this.#loop.core.commit;
  }

  /** The term and the log index that are durable locally. Both have been on disk, whatever happens next. */
  get durable(): { readonly term: number; readonly index: Index } {
    return { term: this.#loop.core.durableTerm, index: this.#loop.core.durableIndex };
  }

  /** An entry of the log, committed or not. Undefined if it is missing or no longer in memory. */
  entryAt(index: Index): Entry | undefined {
    return this.#loop.core.entryAt(index);
  }

  /** The term of an entry; undefined for one that is not there or was compacted. */
  termAt(index: Index): number | undefined {
    return this.#loop.core.termAt(index);
  }

  /** Configuration and members as of `appliedIndex`. */
  get cluster(): ClusterState {
    return this.#loop.applier.cluster;
  }

  /** Log time now, in ms, on a leader that may stamp; undefined elsewhere. */
  logTimeMs(): number | undefined {
    return this.#loop.core.isLeader ? this.#loop.logTime.now() : undefined;
  }

  /**
   * Whether this member was down or partitioned, so that its log time is only its newest stamp, which may be hours old.
   * If it led next, expiries would be late by that much. Any entry with a command fixes that; see
   * {@link RaftNode.logTimeSeen}.
   */
  get logTimeBehind(): boolean {
    return this.#loop.logTime.behind;
  }

  /** Reports that an entry submitted after this member's return has been applied, so its log time is current again. */
  logTimeSeen(): void {
    this.#loop.logTime.caughtUp();
  }

  /**
   * Whether this member has counted more log time than the leader, which was down. For that time to count, this member
   * must lead briefly; see {@link RaftNode.giveInLogTime}.
   */
  get logTimeAhead(): boolean {
    return this.#loop.logTimeAhead;
  }

  /**
   * This member's log time, to save for its next process. If all members are killed at once, the log alone has no
   * record of the time since its last entry.
   */
  logTimeNote(): LogTimeNote {
    return this.#loop.logTimeNote();
  }

  /** False while its log time comes from a note or a stamp of unknown age. A sure member requests leadership first. */
  get logTimeSure(): boolean {
    return this.#loop.logTime.sure;
  }

  /** Makes this member stamp its log time as soon as it leads. Call it if no sure member has requested leadership. */
  claimLogTime(): void {
    this.#loop.logTime.claim();
  }

  /** Discards this member's estimate of log time in favour of the leader's. */
  giveInLogTime(): void {
    this.#loop.logTime.acceptLeaderTime();
  }

  /** Whether commands would be refused because the queue is full. */
  get overloaded(): boolean {
    return this.#loop.intake.full;
  }

  /** The size of the commands that wait to be proposed or forwarded, in bytes. The option `queueBytes` limits it. */
  get queuedBytes(): number {
    return this.#loop.intake.queuedBytes;
  }

  /** Whether it has stopped, by `stop` or by an error. It then accepts and answers nothing. */
  get stopped(): boolean {
    return this.#loop.stopped;
  }

  /**
   * Stops immediately: no tick, message or callback follows, and pending reads are refused. The caller closes the
   * storage, machine and transport.
   */
  stop(): void {
    this.#loop.stop();
  }
}

/**
 * Drivers forward commands as bytes, which the leader decodes before it proposes them. An entry forwarded by the core's
 * `propose` message would enter the log unchecked, and stop every member when it is applied.
 */
function isForDriver(message: Message | null | undefined): boolean {
  return typeof message === 'object' && message !== null && message.type !== 'propose';
}
