import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';
import type { Role } from '../core/ready.js';
import type { OutagePort } from '../ports/outage.js';
import { encodeEntryBatch } from './entry-batch.js';
import type { LogTime } from './log-time.js';
import type { NodeParts } from './node-parts.js';
import { OutageReports, type Projection } from './outage-reports.js';

/** Holders cannot renew while their calls wait, so the leader spares their leases again this often. */
const spareEveryMs = 500;

/** The entries of expiries that share one commit. */
const entriesPerRound = 8;

/** A recovery in progress. */
interface Progress {
  /** Log time minus the local clock. */
  readonly offsetMs: number;
  /** The last entry that it has proposed, or 0. */
  lastIndex: Index;
  /** When the next entry that spares leases is due, by the local clock. Unset until a round of expiries follows one. */
  spareAtMs: number | undefined;
}

/**
 * Lets a new leader count the time of an outage, and delete what has expired in it, before it serves any call. See
 * docs/internals/adr/0016-time-in-an-outage.md.
 *
 * Log time moves only with an entry that also spares the leases, and the leader's own estimate only once that entry is
 * applied. So no successor, of whichever release, can inherit the later time without the renewals.
 */
export class OutageRecovery {
  readonly #core: RaftCore;
  readonly #logTime: LogTime;
  readonly #parts: NodeParts;
  readonly #reports: OutageReports;
  /** Set while this member leads, and its term may have begun with an outage. */
  #port: OutagePort | undefined;
  #progress: Progress | undefined;

  constructor(core: RaftCore, logTime: LogTime, parts: NodeParts) {
    this.#core = core;
    this.#logTime = logTime;
    this.#parts = parts;
    this.#reports = new OutageReports(parts.clock);
  }

  get inProgress(): boolean {
    return this.#progress !== undefined;
  }

  /** This member's projection, for a candidate. */
  project(): Projection | undefined {
    const logTimeMs = this.#parts.outage?.project();
    return logTimeMs === undefined ? undefined : { logTimeMs, wallMs: this.#parts.wall.wallMs() };
  }

  reported(from: NodeId, projection: Projection | undefined): void {
    if (this.#core.conf.voters.includes(from) || this.#core.conf.votersOutgoing.includes(from))
      this.#reports.record(from, projection);
  }

  /**
   * After an outage, a member's log time is behind until it has had a read answered. So it is also behind if the last
   * leader died during its recovery, but not after an ordinary election.
   *
   * An only voter may count its stop for leases too, unless a wrong clock could then end one that is still held.
   */
  roleChanged(role: Role): void {
    if (role === 'follower' || role === 'preCandidate') this.#reports.clear();
    const port = role === 'leader' && this.#logTime.behind ? this.#parts.outage : undefined;
    this.#port = !this.#core.isOnlyVoter || port?.reliesOnWallClock() === true ? port : undefined;
    this.#progress = undefined;
    this.#core.holdReads(this.#port !== undefined);
  }

  /**
   * Takes the next step. Call it on a leader that has applied an entry of its term, and does not stamp yet.
   *
   * @returns whether the leader may begin to stamp
   */
  advance(): boolean {
    const port = this.#port;
    if (port === undefined) return true;
    this.#progress ??= this.#begin(port);
    if (this.#progress !== undefined && !this.#step(port, this.#progress)) return false;
    if ((this.#progress?.lastIndex ?? 0) !== 0) this.#logTime.continueFromStamp(this.#parts.machine.logTimeMs());
    this.#port = undefined;
    this.#progress = undefined;
    this.#core.holdReads(false);
    return true;
  }

  /** Undefined if there was no outage, and none is left unfinished. */
  #begin(port: OutagePort): Progress | undefined {
    const { clock, machine } = this.#parts;
    const { id, conf } = this.#core;
    const stampMs = machine.logTimeMs();
    const countedMs = Math.max(stampMs + 1, this.#logTime.note(stampMs).logTimeMs);
    this.#reports.record(id, this.project());
    const agreedMs = this.#reports.agreedMs(id, conf);
    const wasDown = this.#core.isOnlyVoter ? agreedMs > countedMs : this.#logTime.isOutage(agreedMs - countedMs);
    if (!wasDown && !port.hasOverdue(stampMs)) return undefined;
    return { offsetMs: Math.max(countedMs, agreedMs) - clock.now(), lastIndex: 0, spareAtMs: -Infinity };
  }

  /** @returns whether the recovery is over. A member that cannot write gives up, so that it still serves reads */
  #step(port: OutagePort, progress: Progress): boolean {
    const { clock, machine, overloaded, busy } = this.#parts;
    if (machine.applied().index < progress.lastIndex) return false;
    if (progress.lastIndex !== 0 && !port.hasOverdue(machine.logTimeMs())) return true;
    if (overloaded?.() === true) return true;
    if (busy?.() === true || this.#core.whyNotPropose(0) !== undefined) return false;
    if (clock.now() >= (progress.spareAtMs ?? Infinity)) return !this.#spare(port, progress);
    progress.spareAtMs ??= clock.now() + spareEveryMs;
    this.#expire(port, progress);
    return false;
  }

  /** @returns false if the leases cannot be spared, so that log time must stay where it is */
  #spare(port: OutagePort, progress: Progress): boolean {
    const commands = port.sparing(this.#core.lastIndex + 1);
    if (commands === undefined) return false;
    const stampMs = Math.floor(progress.offsetMs + this.#parts.clock.now());
    if (this.#propose(progress, Math.max(stampMs, this.#parts.machine.logTimeMs()), commands))
      progress.spareAtMs = undefined;
    return true;
  }

  /** The entries repeat the newest stamp, at which no spared lease is due. */
  #expire(port: OutagePort, progress: Progress): void {
    const stampMs = this.#parts.machine.logTimeMs();
    for (let made = 0; made < entriesPerRound; made++) {
      const commands = port.expiring(stampMs);
      if (commands.length === 0 || !this.#propose(progress, stampMs, commands)) return;
    }
  }

  #propose(progress: Progress, stampMs: number, commands: readonly Uint8Array[]): boolean {
    const result = this.#core.propose([encodeEntryBatch({ stampMs, wallMs: this.#parts.wall.wallMs(), commands })]);
    if (result.ok) progress.lastIndex = result.index;
    return result.ok;
  }
}
