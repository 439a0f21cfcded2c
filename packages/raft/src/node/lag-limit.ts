import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';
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
/** A member that has slowed the majority for so long is reported, and then left behind. Other time repays that. */
const slowedMsMax = { unreported: 10_000, awaited: 60_000, recovery: 1 / 4 };
/** A learner is awaited only for this long after its last write or linearizable read. */
const inUseMs = 15_000;
/** A window takes this many entries, so that acknowledgements come while it is being sent. */
const entriesPerWindow = 4;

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
 * Keeps a leader's log within reach of its slowest healthy member, which may be the leader's own disk.
 *
 * A member's calls return only when its own replica has applied them. If a faster majority ran ahead, the application
 * in that member would lose its leases and reads. So bulk writes go at its speed. Each acknowledged byte widens its
 * window, which thus doubles per round trip.
 *
 * A minority must still not be able to stop the cluster. A member that is silent, stalled or too slow is left behind
 * until it has caught up.
 */
export class LagLimit {
  /** The largest entry that suits the smallest window. */
  entryBytes = Infinity;
  readonly #core: RaftCore;
  readonly #parts: Parts;
  #members = new Map<NodeId, Member>();
  #roomBytes = 0;
  #tick = 0;

  constructor(core: RaftCore, parts: Parts) {
    this.#core = core;
    this.#parts = parts;
  }

  /** Whether the next entry must wait. */
  delays(queue: Queue): boolean {
    if (this.#roomBytes <= 0) this.#measure(queue);
    return this.#roomBytes <= 0;
  }

  wrote(bytes: number): void {
    this.#roomBytes -= bytes;
  }

  /** @param call it has sent a write or a read @returns whether entries may be waiting for this member */
  heard(id: NodeId, call = false): boolean {
    const member = this.#members.get(id);
    if (member !== undefined) member.heardTick = this.#tick;
    if (member !== undefined && call) member.usedMs = this.#parts.clock.now();
    return this.#roomBytes <= 0;
  }

  tick(queue: Queue): void {
    this.#tick++;
    this.heard(this.#core.id);
    this.#measure(queue);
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

  #measure(queue: Queue): void {
    const { clock, options } = this.#parts;
    const { lagBytes = Infinity } = options;
    const [core, known, nowMs] = [this.#core, this.#members, clock.now()];
    // The rate of a slow disk varies too much to judge a queue that has not waited long.
    const queuedBytes = queue.waitedTicks * options.heartbeatMs >= (3 / 4) * delayMsMax ? queue.bytes : 0;
    this.#members = new Map();
    this.#roomBytes = this.entryBytes = Infinity;
    core.visitProgress((id, state, match) => {
      if (state !== 'replicate') return;
      const times = { spanMs: lagMs, advancedMs: nowMs, idleMs: nowMs, slowedMs: 0, usedMs: nowMs };
      const member: Member = known.get(id) ?? { match, rate: 0, awaited: false, heardTick: this.#tick, ...times };
      this.#members.set(id, member);
      const backlog = core.bytesBetween(match, core.lastIndex);
      if (match > member.match || backlog === 0) this.#advance(member, match, nowMs);
      const window = lagBytes + member.rate * lagMs;
      if (backlog < window / 2) member.idleMs = nowMs;
      const rateNeeded = Math.max(rateMin, (queuedBytes + backlog - window) / delayMsMax);
      const tooSlow = nowMs - member.idleMs > warmUpMs && member.rate < rateNeeded;
      member.awaited = !tooSlow && this.#mayDelay(id, member, nowMs) && (member.awaited || backlog < window);
      member.slows = member.awaited && backlog >= window && core.bytesBetween(match, core.commit) > backlog / 2;
      if (!member.awaited) return;
      this.#roomBytes = Math.min(this.#roomBytes, window - backlog);
      this.entryBytes = Math.min(this.entryBytes, window / entriesPerWindow);
    });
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
