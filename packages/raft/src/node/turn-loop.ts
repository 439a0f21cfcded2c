import { CoterieError, describeThrown, InvariantError } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { LogPoint } from '../core/log.js';
import type { Entry, Message, NodeId, SnapshotMeta } from '../core/messages.js';
import type { AppendBatch, Ready, Role } from '../core/ready.js';
import { Applier } from './applier.js';
import { CommandIntake } from './command-intake.js';
import { CoreEvents } from './core-events.js';
import { EarlyCampaign } from './early-campaign.js';
import { ElectionHints } from './election-hints.js';
import { LeaderLease } from './leader-lease.js';
import { LogRelease } from './log-release.js';
import { LogTime, type LogTimeNote } from './log-time.js';
import { LogWriter } from './log-writer.js';
import { ApplyStallDetector } from './apply-stall-detector.js';
import type { NodeParts } from './node-parts.js';
import { coreConfig, startCore } from './start-core.js';
import { electionTicks } from './options.js';
import { OutageRecovery } from './outage-recovery.js';
import { ReadQueue } from './reads.js';
import { SnapshotHolds } from './snapshot-holds.js';
import { SnapshotInstall } from './snapshot-install.js';
import { SnapshotTransfers } from './snapshot-transfers.js';
import { Ticker } from './ticker.js';
import { TurnOutbox } from './turn-outbox.js';
import { WriteThrottle } from './write-throttle.js';

/** Passes of effects that one event may cause before yielding to the event loop. */
const passesMax = 1000;

/**
 * The driver. Every event (a message, a tick, a command, a finished sync) is a step of the core, and the core's effects
 * become calls to the transport, the log and the state machine. A *turn* is one event-loop iteration.
 *
 * Nothing here awaits: every asynchronous result returns as an event, so that a simulator controls every interleaving.
 */
export class TurnLoop {
  readonly core: RaftCore;
  readonly applier: Applier;
  readonly reads: ReadQueue;
  readonly intake: CommandIntake;
  readonly lease: LeaderLease;
  readonly writer: LogWriter;
  readonly logTime: LogTime;
  readonly hints: ElectionHints;
  readonly snapshots: SnapshotTransfers;
  readonly campaign: EarlyCampaign;
  readonly #parts: NodeParts;
  readonly #coreEvents: CoreEvents;
  readonly #outage: OutageRecovery;
  readonly #stallDetector: ApplyStallDetector;
  readonly #ticker: Ticker;
  readonly #outbox: TurnOutbox;
  readonly #install = new SnapshotInstall();
  readonly #release: LogRelease;
  readonly #throttle: WriteThrottle;
  /** The data size of one page read back from the log, which must fit into one message. */
  readonly #pageBytes: number;
  /** Campaigns start with a pre-vote, which members with a live leader reject. */
  readonly #usesPreVote: boolean;
  #turnWaiting = false;
  #turnEnds = false;
  #pumping = false;
  #tick = 0;
  #term: number;
  #started = false;
  #stopped = false;

  constructor(parts: NodeParts) {
    this.#parts = parts;
    const { clock, loaded, machine, observer, options } = parts;
    const config = coreConfig(parts);
    this.#usesPreVote = config.preVote && config.checkQuorum;
    this.core = startCore(parts, config);
    const core = this.core;
    this.#term = core.term;
    this.#outbox = new TurnOutbox(parts.transport);
    this.applier = new Applier(core, machine, observer, parts.clock, () => this.event(() => undefined));
    this.#stallDetector = new ApplyStallDetector(core, machine, this.applier, options);
    this.reads = new ReadQueue(options.reads);
    this.logTime = new LogTime(clock, options, parts.logTime);
    this.#outage = new OutageRecovery(core, this.logTime, parts);
    this.hints = new ElectionHints(core, this.logTime, this.#outage, parts);
    const holds = new SnapshotHolds(core, clock, options, parts.notices);
    this.#throttle = new WriteThrottle(holds, clock, options, parts.notices);
    this.intake = new CommandIntake({
      core,
      parts,
      logTime: this.logTime,
      throttle: this.#throttle,
      scheduleTurn: () => this.scheduleTurn(),
    });
    this.lease = new LeaderLease(core, clock, config.leasePromiseMs ?? 0, options);
    this.#coreEvents = new CoreEvents(core, observer);
    this.writer = new LogWriter(core, parts.storage, clock, observer, options.electionTimeoutMs);
    this.snapshots = new SnapshotTransfers(
      {
        parts,
        holds,
        leaves: (to, index) =>
          parts.trace === undefined ? undefined : this.event(() => core.snapshotLeaves(to, index)),
        sent: (to, ok) => this.event(() => core.reportSnapshot(to, ok)),
        received: (meta, from) => this.#restore(meta, from),
      },
      options.snapshotTransferMs,
    );
    this.#pageBytes = config.maxAppendBytes;
    this.#release = new LogRelease(core, parts.storage, holds, options, machine.applied());
    this.campaign = new EarlyCampaign(clock, parts.random, options.heartbeatMs, () =>
      this.event(() => {
        if (core.leader === 0 && !this.writer.stalled) core.campaign();
      }),
    );
    machine.attach({
      checkpointed: (at) => this.event(() => this.#release.checkpointed(at)),
      failed: (error) => this.#fail(error),
      logTimeMs: () => this.logTimeNote().logTimeMs,
    });
    // The loaded log came from disk, so all of it is durable.
    machine.logDurable(loaded.entries.at(-1)?.index ?? loaded.start.index);
    this.#ticker = new Ticker(clock, parts.turns, options.heartbeatMs, () => this.event(() => this.#onTick()));
    parts.turns.defer(() => this.event(() => undefined));
  }

  logTimeNote(): LogTimeNote {
    return this.logTime.note(this.#parts.machine.logTimeMs());
  }

  get logTimeAhead(): boolean {
    return this.logTime.ahead(this.#parts.machine.logTimeMs());
  }

  get stopped(): boolean {
    return this.#stopped;
  }

  /** No tick, message or callback follows. Pending reads are refused. */
  stop(): void {
    if (this.#stopped) return;
    this.#stopped = true;
    this.#ticker.stop();
    this.campaign.cancel();
    this.snapshots.close();
    this.intake.clear();
    this.#install.stop();
    this.reads.fail(new CoterieError('ERR_CLOSED', { message: 'the member has stopped' }));
  }

  // ---------------------------------------------------------------------------------------------------------- the turn

  /** Batches the commands and reads that arrive until the end of this turn. */
  scheduleTurn(): void {
    if (this.#turnWaiting) return;
    this.#turnWaiting = true;
    this.#parts.turns.defer(() => {
      this.#turnWaiting = false;
      this.#turnEnds = true;
      this.applier.beginSlice();
      this.event(() => this.#flushTurn());
      this.#turnEnds = false;
    });
  }

  /** The entry point of every event. An error stops this member and never reaches the caller. */
  event(work: () => void): void {
    if (this.#stopped) return;
    try {
      work();
      if (!this.#pumping) this.#pump();
    } catch (error) {
      this.#fail(error instanceof Error ? error : new Error(describeThrown(error)));
    }
  }

  /** Flushes the turn's commands, as one entry on a leader or one frame to the leader, and starts one read round. */
  #flushTurn(): void {
    this.intake.flush();
    if (this.reads.gathering > 0 && this.core.leader !== 0) this.core.readIndex(this.reads.open(this.#tick));
  }

  #pump(): void {
    this.#pumping = true;
    try {
      let passes = 0;
      do {
        this.#coreEvents.emitChanges();
        while (this.core.hasReady()) this.#perform(this.core.ready());
        if (++passes > passesMax) {
          this.scheduleTurn();
          break;
        }
      } while (this.#applyCommitted() || this.#startAlone() || this.core.hasReady());
      if (this.applier.paused) this.scheduleTurn();
      if (this.#turnEnds) this.#outbox.flush();
      else if (this.#outbox.flushUrgent()) this.scheduleTurn();
    } finally {
      this.#pumping = false;
    }
  }

  #applyCommitted(): boolean {
    if (!this.applier.run()) return false;
    if (this.core.isLeader && !this.logTime.ready(this.core.term) && this.#appliedOwnTerm()) {
      this.#beginStamps();
    }
    this.intake.retry();
    this.reads.applied(this.applier.applied);
    return true;
  }

  /**
   * Only members that followed the previous leader know the time since its last stamp. Stamping it once makes it
   * survive them. Less than a heartbeat is not worth an entry.
   */
  #beginStamps(): void {
    const stampMs = this.#parts.machine.logTimeMs();
    if (this.logTime.adopt(this.core.term, stampMs)) this.#parts.notices?.({ type: 'hint', action: 'logTime' });
    if (!this.#outage.advance()) return;
    const sure = this.logTime.begin(this.core.term, stampMs, this.#parts.resumeLogTime);
    if (sure && this.logTime.now()! - stampMs >= this.#parts.options.heartbeatMs) this.intake.stamp();
  }

  /** Call it after the core has handled a message. */
  heard({ type, from, term }: Message): void {
    const { core } = this;
    this.intake.heard(from, type === 'readIndex');
    if (from !== core.leader || term !== core.term || core.isLeader) return;
    this.logTime.heard(term, this.#parts.machine.logTimeMs());
  }

  /**
   * Lets the only voter campaign immediately, once it has applied all entries known to be committed. A member that may
   * have made a lease promise before its restart still waits for that to expire.
   *
   * @returns whether it campaigns
   */
  #startAlone(): boolean {
    if (this.#started || this.applier.applied < this.core.commit) return false;
    this.#started = true;
    if (!this.core.isOnlyVoter) return false;
    this.core.campaign();
    return true;
  }

  #appliedOwnTerm(): boolean {
    return this.core.termAt(this.applier.applied) === this.core.term;
  }

  #perform(ready: Ready): void {
    if (ready.position !== undefined) this.lease.sent(ready.position);
    if (ready.soft !== undefined) this.#roleChanged(ready.soft);
    for (const message of ready.send) {
      this.hints.sending(message);
      this.#outbox.push(message);
    }
    if (ready.append !== undefined) this.#append(ready.append);
    if (ready.committed.length > 0) this.applier.push(ready.committed);
    if (ready.reads.length > 0) {
      this.reads.answered(ready.reads, (index, reads) => this.#parts.observer({ type: 'readRound', index, reads }));
      this.reads.applied(this.applier.applied);
    }
    for (const to of ready.snapshotsTo) this.snapshots.begin(to);
    for (const from of ready.fetches ?? []) this.#fetch(from);
  }

  #roleChanged(soft: { readonly leader: NodeId; readonly role: Role; readonly term: number }): void {
    const stampMs = this.#parts.machine.logTimeMs();
    this.logTime.end(stampMs);
    if (soft.role === 'leader') this.logTime.lead(soft.term, stampMs);
    this.#outage.roleChanged(soft.role);
    if (soft.leader !== 0) this.campaign.cancel();
    else if (soft.role === 'follower' && soft.term > this.#term) this.campaign.postpone();
    this.#term = soft.term;
    this.intake.clear();
    this.reads.retry();
    if (this.reads.gathering > 0) this.scheduleTurn();
    this.#parts.observer({ type: 'role', ...soft });
  }

  // --------------------------------------------------------------------------------------------------------------- log

  #append(batch: AppendBatch): void {
    if (batch.snapshot !== undefined) this.#install.marked(batch.seq, batch.snapshot);
    // Overwriting entries lowers the durable index, so that a checkpoint of the new ones waits for this batch.
    this.#parts.machine.logDurable(this.core.durableIndex);
    this.writer.append(batch, (error) => {
      if (error !== undefined) {
        this.#fail(error);
        return;
      }
      this.event(() => this.#durable(batch.seq));
    });
    if (batch.entries.length > 0) this.#prefetch(batch.entries);
  }

  /** Deferred, so that sending and writing start first and the prefetch overlaps with them. */
  #prefetch(entries: readonly Entry[]): void {
    if (this.#parts.machine.foresee === undefined) return;
    this.#parts.turns.defer(() => this.event(() => this.applier.foresee(entries)));
  }

  /** Reads entries back from disk for members that lag behind those in memory. */
  #fetch(from: LogPoint): void {
    this.#parts.storage.read!(from, this.#pageBytes, (error, entries) => {
      this.event(() => {
        if (error !== undefined) this.#parts.unreadable?.(from.index, error);
        this.core.fetched(from.index, entries);
      });
    });
  }

  #durable(seq: number): void {
    const install = this.#install.take(seq);
    if (install !== undefined) {
      // The snapshot may be installed only now that its mark is durable.
      this.#parts.snapshots.installSnapshot(install.meta);
      this.applier.installed(install.meta.index);
      this.#parts.observer({ type: 'snapshot', action: 'installed', peer: this.#parts.id, index: install.meta.index });
      this.reads.applied(this.applier.applied);
      install.settle(true);
    }
    this.core.appendDurable(seq);
    this.writer.durable();
    this.intake.heard(this.#parts.id);
    this.#parts.machine.logDurable(this.core.durableIndex);
  }

  #restore(meta: SnapshotMeta, from: NodeId): Promise<boolean> {
    return new Promise((resolve) => {
      if (this.#stopped) {
        resolve(false);
        return;
      }
      this.#install.ask(resolve);
      this.event(() => {
        if (!this.core.restoreSnapshot(meta, from)) this.#install.refused();
      });
    });
  }

  // ------------------------------------------------------------------------------------------------------------- ticks

  #onTick(): void {
    this.#tick++;
    this.reads.sweep();
    this.snapshots.sweep();
    this.#release.sweep();
    this.#throttle.tick();
    this.intake.tick();
    if (this.writer.stalled) {
      // A leader that cannot write must not block elections with its heartbeats (etcd issue 13527), and a member that
      // cannot write must not campaign. So ticks pause until the disk recovers.
      if (this.core.isLeader) this.core.stepDown();
      return;
    }
    this.#stallDetector.tick();
    if (!this.core.isOnlyVoter && this.logTime.unopposed(this.#parts.machine.logTimeMs())) this.intake.stamp();
    if (this.#outage.inProgress && this.core.isLeader) this.#beginStamps();
    this.core.tick();
    this.intake.retry();
    const lostAfter = electionTicks(this.#parts.options);
    if (this.#tick < lostAfter) this.#preVoteAtStart();
    const overdue = this.reads.overdue(this.#tick, lostAfter);
    if (overdue !== undefined) this.core.readIndex(overdue);
    if (this.reads.gathering > 0) this.scheduleTurn();
  }

  /**
   * When all members start together, each would wait for a full election timeout. A live leader shows itself within a
   * heartbeat, so until then this member sends pre-votes. They disrupt nothing: members with a leader reject them, and
   * no term is raised. An only voter needs none.
   *
   * A member that may have been the last leader does not. The others may have kept running and counted log time since
   * its last entry, which its next entry would undo.
   */
  #preVoteAtStart(): void {
    const { id, loaded } = this.#parts;
    if (loaded.hardState.vote === id) return;
    const { leader, role, conf } = this.core;
    if (leader === 0 && role !== 'candidate' && this.#usesPreVote && conf.voters.length > 1) this.campaign.soon(true);
  }

  #fail(error: Error): void {
    if (this.#stopped) return;
    this.stop();
    const shown =
      error instanceof InvariantError || !(error instanceof CoterieError)
        ? new CoterieError('ERR_CORRUPT', { message: `the member stopped itself: ${error.message}`, cause: error })
        : error;
    this.#parts.observer({ type: 'failed', error: shown });
  }
}
