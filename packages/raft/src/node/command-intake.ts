import { invariant } from '@coterie/errors';
import type { RaftCore } from '../core/core.js';
import type { NodeId } from '../core/messages.js';
import type { RefusalReason } from '../core/ready.js';
import { decodeCommandList, encodeCommandList, encodeEntryBatch } from './entry-batch.js';
import { LagLimit, type LogWindow } from './lag-limit.js';
import type { LogTime } from './log-time.js';
import type { NodeParts } from './node-parts.js';
import { ProposalQueue } from './proposals.js';
import { SlowestMemberLimit } from './slowest-member-limit.js';
import type { WriteThrottle } from './write-throttle.js';

/**
 * Why commands were refused. Besides the core's reasons, `overloaded` means that the log, the state machine or the
 * command queue cannot keep up, and `closed` that the member has stopped.
 *
 * `quota` and `transferring` mean that the leader's queue filled up while the core refused proposals for that reason.
 */
export type SubmitRefusal =
  Extract<RefusalReason, 'noLeader' | 'transferring' | 'quota' | 'removed'> | 'overloaded' | 'closed';

/** Whether commands were accepted. Accepted commands may still never be proposed or committed. */
export type SubmitResult =
  { readonly ok: true } | { readonly ok: false; readonly reason: SubmitRefusal; readonly leader?: NodeId };

/**
 * The most uncommitted entries that a leader appends. It creates a few per iteration, so this many mean that nothing
 * commits while members keep resending their commands. The next leader must replicate all of them before it can commit
 * anything.
 */
const uncommittedEntriesMax = 1_024;

/** The most entries created in one iteration, which share one append. */
const entriesPerTurn = 8;

/** The bytes per tick that bypass a write delay, for the renewals and small writes of sessions without a burst. */
const passingBytes = 8 * 1024;

const accepted: SubmitResult = Object.freeze({ ok: true });

export interface IntakeHost {
  readonly core: RaftCore;
  readonly logTime: LogTime;
  readonly throttle: WriteThrottle;
  readonly parts: NodeParts;
  /** Schedules a flush at the end of the event-loop iteration. */
  scheduleTurn(): void;
}

/**
 * Batches the commands of one event-loop iteration. A leader turns them into entries, and a follower forwards them.
 *
 * Commands that the core refuses for now (`quota`, `transferring`) stay at the head of the queue and are retried. When
 * the leader or term changes, the queue is dropped, and the submitters resend.
 */
export class CommandIntake {
  readonly #host: IntakeHost;
  readonly #queue: ProposalQueue;
  #lag: LogWindow;
  /** Why the core refused the last proposal. */
  #refused: RefusalReason | undefined;
  #stampDue = false;
  #mayPass = false;

  constructor(host: IntakeHost) {
    this.#host = host;
    this.#queue = new ProposalQueue(host.parts.options, host.parts.options.queueBytes);
    this.#lag = this.#newLimit();
  }

  get queuedBytes(): number {
    return this.#queue.bytes;
  }

  get full(): boolean {
    return this.#queue.full;
  }

  submit(commands: readonly Uint8Array[]): SubmitResult {
    const { core } = this.#host;
    if (core.leader === 0) return this.#refuse('noLeader');
    if (this.#refused === 'removed') return this.#refuse('removed');
    if (this.#host.parts.overloaded?.() === true) return this.#refuse('overloaded');
    if (!this.#push(commands)) {
      return this.#refuse(this.#refused === 'quota' || this.#refused === 'transferring' ? this.#refused : 'overloaded');
    }
    this.#host.scheduleTurn();
    return accepted;
  }

  /**
   * Queues commands forwarded by another member. A non-leader drops them, and the sender retries with the next leader.
   */
  receiveForwarded(bytes: Uint8Array): void {
    const { core, parts } = this.#host;
    if (!core.isLeader || parts.overloaded?.() === true) return;
    let commands: readonly Uint8Array[];
    try {
      commands = decodeCommandList(bytes);
    } catch {
      return;
    }
    if (this.#push(commands)) this.#host.scheduleTurn();
  }

  /** Forces this leader to create an entry even without commands, to record log time. */
  stamp(): void {
    this.#stampDue = true;
    this.#host.scheduleTurn();
  }

  tick(): void {
    this.#queue.tick();
    this.#mayPass = true;
    this.#lag.tick();
  }

  /** Call it when a member has shown a sign of life, or the local log has advanced. */
  heard(id: NodeId, call = false): void {
    if (this.#lag.heard(id, call)) this.retry();
  }

  /** Call it at the end of an event-loop iteration. */
  flush(): void {
    if (this.#queue.length === 0 && !this.#stampDue) return;
    if (this.#host.core.isLeader) this.#propose();
    else this.#forward();
  }

  /** Call it when waiting commands may be unblocked: an entry was applied, a transfer ended, or stamping began. */
  retry(): void {
    if (this.#queue.length > 0 || this.#stampDue) this.#host.scheduleTurn();
  }

  /**
   * Call it when the leader, role or term changes. Forwarding part of the queue now could reorder commands, so their
   * sessions resend them in order instead.
   */
  clear(): void {
    this.#drop();
    this.#refused = undefined;
    this.#lag = this.#newLimit();
  }

  #newLimit(): LogWindow {
    const { core, parts } = this.#host;
    const { lagBytes, heartbeatMs } = parts.options;
    if (lagBytes === undefined) return new LagLimit(core, heartbeatMs);
    return new SlowestMemberLimit(core, parts, this.#queue, lagBytes);
  }

  /** A leader filters duplicates. A follower forwards everything, because an earlier frame may have been lost. */
  #push(commands: readonly Uint8Array[]): boolean {
    const { core, parts } = this.#host;
    return this.#queue.push(commands, core.isLeader ? parts.filter : undefined);
  }

  #drop(): void {
    this.#stampDue = false;
    this.#queue.clear();
    this.#host.parts.filter?.forget();
  }

  #propose(): void {
    const { core, logTime, throttle, parts } = this.#host;
    if (!logTime.ready(core.term)) return;
    const stampMs = logTime.now();
    if (stampMs === undefined) return;
    let bytes = 0;
    for (let made = 0; made < entriesPerTurn && bytes < parts.options.entryBytes; made++) {
      const bytesMax = this.#allowedBytes();
      const proposed = bytesMax === 0 ? 0 : this.#proposeEntry(stampMs, bytesMax);
      if (proposed === 0) return;
      throttle.wrote(proposed);
      this.#lag.wrote(proposed);
      bytes += proposed;
      if (this.#queue.length === 0) return;
    }
    this.#host.scheduleTurn();
  }

  /** The limit of the next entry, or 0 if it must wait. */
  #allowedBytes(): number {
    const { throttle, parts } = this.#host;
    const queue = this.#queue;
    if (throttle.delays(queue.waitedTicks)) return 0;
    if (queue.length === 0 || (parts.busy?.() !== true && !this.#lag.delays())) return this.#lag.entryBytes;
    if (!this.#mayPass) return 0;
    this.#mayPass = false;
    return queue.preferSmall(parts.filter, passingBytes);
  }

  /** @returns the size of the entry in bytes, or 0 if the core refuses it */
  #proposeEntry(stampMs: number, bytesMax: number): number {
    const { core, parts } = this.#host;
    const { filter, wall, observer } = parts;
    const refusal =
      core.whyNotPropose(this.#queue.nextBytes) ??
      (core.lastIndex - core.commit >= uncommittedEntriesMax ? 'quota' : undefined);
    if (refusal !== undefined) {
      if (refusal !== this.#refused) observer({ type: 'refused', reason: refusal, commands: this.#queue.length });
      this.#refused = refusal;
      // A removed leader never proposes again.
      if (refusal === 'removed') this.#drop();
      return 0;
    }
    this.#refused = undefined;
    this.#stampDue = false;
    const commands = this.#queue.takeEntry(filter, bytesMax);
    const entry = encodeEntryBatch({ stampMs, wallMs: wall.wallMs(), commands });
    const result = core.propose([entry]);
    invariant(result.ok, 'what the core said it would take it takes', { bytes: this.#queue.nextBytes });
    return entry.length;
  }

  #forward(): void {
    const { core, parts } = this.#host;
    if (core.leader === 0) {
      this.#queue.clear();
      return;
    }
    while (this.#queue.length > 0)
      parts.transport.sendBytes(core.leader, encodeCommandList(this.#queue.takeForwarded()));
  }

  #refuse(reason: SubmitRefusal): SubmitResult {
    const { leader } = this.#host.core;
    return leader === 0 ? { ok: false, reason } : { ok: false, reason, leader };
  }
}
