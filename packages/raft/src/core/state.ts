import { invariant } from '@coterie/errors';
import { Durability } from './durability.js';
import { RaftLog } from './log.js';
import { Members } from './members.js';
import type { Index, Message, NodeId, Term } from './messages.js';
import { Outbox } from './outbox.js';
import { ReadIndexState } from './read-index-state.js';
import { traceSent, traceStart } from './trace.js';
import type { Trace } from './trace-event.js';
import { viewOf, type TraceView } from './trace-view.js';
import type { CoreConfig, CoreInit, Random, Role } from './ready.js';

/** The whole state of a core. The other modules in this folder are functions over it. */
export class CoreState {
  readonly id: NodeId;
  readonly config: CoreConfig;
  readonly random: Random;
  readonly trace: Trace | undefined;
  /** The state as the trace's reader sees it. Undefined without a trace. */
  readonly view: TraceView | undefined;

  term: Term;
  vote: NodeId;
  role: Role = 'follower';
  leader: NodeId = 0;

  readonly log: RaftLog;
  readonly durability: Durability;
  readonly members: Members;
  readonly outbox: Outbox;
  readonly reads: ReadIndexState;

  /** The highest commit index that a leader has reported, even if the local log does not have that entry. */
  heardCommit: Index = 0;

  /** The acknowledgement that is withheld until the state machine catches up. See answers.ts. */
  withheld: { readonly to: NodeId; readonly index: Index } | undefined;

  /** Ticks since the leader's last message or, on a leader, since its last quorum check. */
  electionElapsed = 0;
  heartbeatElapsed = 0;
  /** Ticks without a leader before this member campaigns. Drawn for each term from [electionTicks, 2 electionTicks). */
  electionTimeout = 0;

  /** The index of the entry that produced `members.conf`. */
  confIndex: Index;
  /** On a leader: no membership change is accepted until this index is applied (etcd's pendingConfIndex). */
  pendingConfIndex: Index = 0;
  /** On a leader: the first entry of its term. It commits by counting copies from here on only (Raft §5.4.2). */
  termStart: Index = 0;
  /** On a leader: reads wait, because its driver has entries to commit first. */
  readsHeld = false;
  /** On a leader: bytes proposed in this term and not yet applied. */
  uncommittedBytes = 0;
  /** On a leader: the target of a leadership transfer, or 0. */
  transferee: NodeId = 0;
  /** Ticks since the transfer to `transferee` began. */
  transferElapsed = 0;
  /** The ticks by which the transfer may exceed an election timeout. */
  transferExtension = 0;
  /** On a leader: a `timeoutNow` was sent in this term, which overrides stickiness. See lease.ts. */
  sentTimeoutNow = false;
  /** On a leader: election timeouts until it may transfer to a preferred member, and the length of the next wait. */
  preferenceWait = 0;
  preferenceBackoff = 0;

  /** Whether the state machine is fit for leading. An unfit member never campaigns, not even in a transfer. */
  fit = true;

  /** Ticks since this member's last lease promise, or Infinity if it made none. See lease.ts. */
  promiseElapsed: number;

  constructor(init: CoreInit) {
    this.id = init.id;
    this.config = init.config;
    this.random = init.random;
    this.trace = init.trace;
    const commit = Math.max(init.hardState.commit, init.start.index);
    this.log = new RaftLog(init.start, init.entries, commit, init.applied, init.front);
    this.term = init.hardState.term;
    this.vote = init.hardState.vote;
    this.durability = new Durability(this.log.lastIndex, this.term, this.vote);
    this.members = new Members(init.config);
    this.members.switchTo(init.conf, this.log.lastIndex);
    this.confIndex = init.applied;
    this.outbox = new Outbox({ term: this.term, vote: this.vote, commit: this.log.commit });
    // Responses to the previous process's reads must not match new ones: see ReadIndexState.
    this.reads = new ReadIndexState(init.random);
    // The previous process may have made a promise just before it ended.
    this.promiseElapsed = this.takesLeases ? 0 : Infinity;
    this.drawElectionTimeout();
    this.view = this.trace === undefined ? undefined : viewOf(this);
    traceStart(this);
  }

  /** Lease reads are on: this member promises as a follower and takes leases as a leader. */
  get takesLeases(): boolean {
    return (this.config.leasePromiseMs ?? 0) > 0;
  }

  drawElectionTimeout(): void {
    const drawn = this.random.nextInt(this.config.electionTicks);
    invariant(Number.isInteger(drawn) && drawn >= 0 && drawn < this.config.electionTicks, 'Random keeps its range', {
      drawn,
    });
    this.electionTimeout = this.config.electionTicks + drawn;
  }

  /** A member can lead if it is a voter, has no pending snapshot, and its state machine keeps up. */
  get promotable(): boolean {
    const self = this.members.get(this.id);
    return self !== undefined && !self.learner && !this.outbox.snapshotPending && this.fit;
  }

  send(message: Message): void {
    if (this.trace !== undefined) traceSent(this, message);
    this.outbox.send.push(message);
  }

  /** Sends a message that depends on the local disk, once all writes before it are durable. */
  sendAfterDurable(message: Message): void {
    if (this.trace !== undefined) traceSent(this, message);
    this.outbox.after.push(message);
  }
}
