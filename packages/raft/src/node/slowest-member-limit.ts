import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';
import { entriesPerWindow, LagLimit, type LogWindow } from './lag-limit.js';
import type { NodeParts } from './node-parts.js';
import { electionTicks } from './options.js';

/** A member may lag by `lagBytes`, plus what it acknowledges in this time. */
const lagMs = 1_000;
/** A member's rate is judged only after it has been busy for this long. */
const warmUpMs = 1_500;
/** Writes do not wait for a member that would delay them for longer. */
const delayMsMax = 4_000;
/** Nor for one that is slower than this, in bytes per ms (2 Mbit/s). */
const rateMin = 250;
/** Nor for one that has acknowledged nothing for this long. A checkpoint can slow its log to a quarter. */
const stalledMs = 4_000;
/** Nor for one that is silent for this share of an election timeout. */
const silentShare = 0.4;
/**
 * A member that has slowed the majority for so long is reported, and then left behind. Time in which it does not slow
 * the majority is subtracted, multiplied by `recovery`.
 */
const slowedMsMax = { unreported: 10_000, awaited: 60_000, recovery: 1 / 4 };
/** A learner is awaited only for this long after its last write or linearizable read. */
const inUseMs = 15_000;

type Queue = Readonly<Record<'bytes' | 'waitedTicks', number>>;
type Parts = Pick<NodeParts, 'clock' | 'options' | 'notices'>;

interface Member {
  match: Index;
  /** A moving average over `lagMs`, in bytes per ms. */
  rate: number;
  /** The time that `rate` stands for. Only a tick resets it, because one slow sync ends in many acknowledgements. */
  spanMs: number;
  /** When it last acknowledged an entry, or had all of them. */
  advancedMs: number;
  /** When it last had little to do. */
  idleMs: number;
  heardTick: number;
  awaited: boolean;
  /** Whether it holds back a faster majority, for how long it has done so, and whether that was reported. */
  slows?: boolean;
  slowedMs: number;
  reported?: boolean;
  usedMs: number;
}

/**
 * Adds to `LagLimit` if `lagBytes` is set. It keeps a leader's log within `lagBytes` plus `lagMs` of its slowest
 * healthy member, which may be the leader's own disk.
 *
 * A member's calls return only when its own replica has applied them. If a faster majority ran ahead, the application
 * in that member would lose its leases and reads. So bulk writes go at its speed. Each acknowledged byte widens its
 * window, which thus doubles per round trip.
 *
 * A minority must still not be able to stop the cluster. A member that is silent, stalled or too slow is left behind
 * until it has caught up. That can happen to all members, so the quorum's window still applies.
 */
export class SlowestMemberLimit implements LogWindow {
  readonly #quorum: LagLimit;
  readonly #core: RaftCore;
  readonly #parts: Parts;
  readonly #queue: Queue;
  readonly #lagBytes: number;
  #members = new Map<NodeId, Member>();
  #roomBytes = 0;
  #entryBytes = Infinity;
  #tick = 0;

  constructor(core: RaftCore, parts: Parts, queue: Queue, lagBytes: number) {
    this.#core = core;
    this.#parts = parts;
    this.#queue = queue;
    this.#lagBytes = lagBytes;
    this.#quorum = new LagLimit(core, parts.options.heartbeatMs, lagBytes);
  }

  get entryBytes(): number {
    return Math.min(this.#entryBytes, this.#quorum.entryBytes);
  }

  delays(): boolean {
    if (this.#roomBytes <= 0) this.#measure();
    return this.#roomBytes <= 0 || this.#quorum.delays();
  }

  wrote(bytes: number): void {
    this.#roomBytes -= bytes;
    this.#quorum.wrote(bytes);
  }

  heard(id: NodeId, call: boolean): boolean {
    const member = this.#members.get(id);
    if (member !== undefined) member.heardTick = this.#tick;
    if (member !== undefined && call) member.usedMs = this.#parts.clock.now();
    return this.#quorum.heard() || this.#roomBytes <= 0;
  }

  tick(): void {
    this.#tick++;
    this.#quorum.tick();
    this.heard(this.#core.id, false);
    this.#measure();
    for (const [peer, member] of this.#members) {
      member.spanMs = lagMs;
      const share = member.slows === true ? 1 : -slowedMsMax.recovery;
      member.slowedMs = Math.max(0, member.slowedMs + share * this.#parts.options.heartbeatMs);
      if (member.slowedMs === 0) member.reported = false;
      if (member.reported === true || member.slowedMs < slowedMsMax.unreported) continue;
      member.reported = true;
      const bytesPerSecond = Math.round(1_000 * member.rate);
      this.#parts.notices?.({ type: 'catchUp', action: 'throttled', peer, bytesPerSecond });
    }
  }

  /** Starts without a limit, and lets each member lower it. One that no longer replicates is forgotten. */
  #measure(): void {
    const known = this.#members;
    const nowMs = this.#parts.clock.now();
    this.#members = new Map();
    this.#roomBytes = this.#entryBytes = Infinity;
    this.#core.visitProgress((id, state, match) => {
      if (state !== 'replicate') return;
      const times = { spanMs: lagMs, advancedMs: nowMs, idleMs: nowMs, slowedMs: 0, usedMs: nowMs };
      const member: Member = known.get(id) ?? { match, rate: 0, awaited: false, heardTick: this.#tick, ...times };
      this.#members.set(id, member);
      this.#limitTo(id, member, match, nowMs);
    });
  }

  #limitTo(id: NodeId, member: Member, match: Index, nowMs: number): void {
    const core = this.#core;
    const backlog = core.bytesBetween(match, core.lastIndex);
    if (match > member.match || backlog === 0) this.#advance(member, match, nowMs);
    const window = this.#lagBytes + member.rate * lagMs;
    if (backlog < window / 2) member.idleMs = nowMs;

    const isHealthy = !this.#isTooSlow(member, backlog - window, nowMs) && this.#mayDelay(id, member, nowMs);
    // One that was left behind must first catch up by itself.
    member.awaited = isHealthy && (member.awaited || backlog < window);
    // If most of its backlog is committed, the majority is faster.
    member.slows = member.awaited && backlog >= window && core.bytesBetween(match, core.commit) > backlog / 2;
    if (!member.awaited) return;
    this.#roomBytes = Math.min(this.#roomBytes, window - backlog);
    this.#entryBytes = Math.min(this.#entryBytes, window / entriesPerWindow);
  }

  /** @param excessBytes its backlog beyond its window */
  #isTooSlow({ idleMs, rate }: Member, excessBytes: number, nowMs: number): boolean {
    const waitedMs = this.#queue.waitedTicks * this.#parts.options.heartbeatMs;
    // The rate of a slow disk varies too much to judge a queue that has not waited long.
    const queuedBytes = waitedMs >= (3 / 4) * delayMsMax ? this.#queue.bytes : 0;
    return nowMs - idleMs > warmUpMs && rate < Math.max(rateMin, (queuedBytes + excessBytes) / delayMsMax);
  }

  #mayDelay(id: NodeId, { heardTick, advancedMs, slowedMs, usedMs }: Member, nowMs: number): boolean {
    if (this.#tick - heardTick > Math.max(3, silentShare * electionTicks(this.#parts.options))) return false;
    if (nowMs - advancedMs > stalledMs || slowedMs > slowedMsMax.awaited) return false;
    return nowMs - usedMs < inUseMs || !this.#core.conf.learners.includes(id);
  }

  #advance(member: Member, match: Index, nowMs: number): void {
    const bytes = member.rate * member.spanMs + this.#core.bytesBetween(member.match, match);
    member.spanMs += nowMs - member.advancedMs;
    member.rate = bytes / member.spanMs;
    member.match = match;
    member.advancedMs = nowMs;
  }
}
