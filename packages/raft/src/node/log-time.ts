import type { Clock } from '../ports/clock.js';
import type { NodeOptions } from './options.js';

/** A member's estimate of log time, at a reading of its own clock. */
interface Estimate {
  readonly logTimeMs: number;
  readonly atMs: number;
}

/** A member's estimate of log time, saved for its next process. */
export interface LogTimeNote {
  /** The newest stamp that the estimate includes. */
  readonly stampMs: number;
  readonly logTimeMs: number;
}

/** Log time as a member reports it in an election. */
export interface LogTimeReport extends LogTimeNote {
  /** The member has followed a leader continuously since a stamp of known age. */
  readonly sure: boolean;
}

type LogTimeOptions = Pick<NodeOptions, 'electionTimeoutMs' | 'heartbeatMs'>;

/**
 * After this many election timeouts without a leader's message, a member may have missed stamps and receive old ones.
 */
const silentTimeouts = 3;
/** Heartbeats by which two good estimates may differ, from each member's last heartbeat and the latency of stamps. */
const toleranceHeartbeats = 3;
/**
 * Heartbeats after which a leader stamps the log time from its previous process anyway. A member with a better estimate
 * has requested leadership by then.
 */
const unopposedHeartbeats = 30;

/**
 * Provides a leader's stamps: log time at the start of its term, plus the monotonic time since.
 *
 * Entries record log time, but an idle leader writes none. A successor that continued from the last stamp would undo
 * all the time since, and a one-minute TTL would never expire while leaders keep changing. So every member counts on
 * from the newest stamp while it receives its leader's messages. A term's leadership is continuous, so the time between
 * two messages of one leader counts, but the time between two leaders does not. A new stamp overrides the count.
 * Otherwise a slightly fast clock would gain time over months, and expire every lease at once when its member leads.
 *
 * Log time therefore never decreases, needs no synchronized clocks, and pauses without a leader. `OutageRecovery` makes
 * up for a long pause.
 */
export class LogTime {
  readonly #clock: Clock;
  readonly #silentMs: number;
  readonly #toleranceMs: number;
  readonly #unopposedMs: number;
  #estimate: Estimate = { logTimeMs: 0, atMs: 0 };
  /** The newest stamp that the estimate includes. */
  #stampMs = 0;
  /** The term being counted, or 0 if no leader has been seen since startup. */
  #term = 0;
  /** This member leads that term. */
  #leads = false;
  /** The term in which this member may stamp. */
  #stamping = 0;
  #stampingSinceMs = 0;
  #last = 0;
  /** Log time comes from the previous process's note, or from a stamp of unknown age. Other estimates may be better. */
  #unsure = false;
  /** The latest log time that other members have reported. */
  #reported: LogTimeReport | undefined;
  #behind = true;
  /** Log time at the previous leader's last message. Reset once the current leader has stamped. */
  #previousLeaderMs = 0;

  /** @param note saved by the previous process. Newer stamps override it */
  constructor(clock: Clock, { electionTimeoutMs, heartbeatMs }: LogTimeOptions, note?: LogTimeNote) {
    this.#clock = clock;
    if (note !== undefined) {
      this.#unsure = true;
      this.#estimate = { logTimeMs: note.logTimeMs, atMs: clock.now() };
      this.#stampMs = note.stampMs;
    }
    this.#silentMs = silentTimeouts * electionTimeoutMs;
    this.#toleranceMs = toleranceHeartbeats * heartbeatMs;
    this.#unopposedMs = unopposedHeartbeats * heartbeatMs;
  }

  /**
   * Call it for each message from the leader.
   *
   * @param stampMs the newest stamp applied locally
   */
  heard(term: number, stampMs: number): void {
    this.#count(term, stampMs);
  }

  /** Call it when this member becomes leader. */
  lead(term: number, stampMs: number): void {
    this.#count(term, stampMs);
    this.#leads = true;
  }

  /** Records the log time that another member reported in an election. */
  reported(report: LogTimeReport): void {
    const { stampMs = -1, logTimeMs = 0 } = this.#reported ?? {};
    if (report.stampMs > stampMs || (report.stampMs === stampMs && report.logTimeMs >= logTimeMs))
      this.#reported = report;
  }

  /**
   * A new leader that was down continues from what its voters have counted. Its first write would otherwise undo that
   * time on all members. Call it before {@link begin}.
   *
   * @param stampMs the newest stamp of earlier leaders. Time that was counted from an older one is ignored
   * @returns whether log time moved forward
   */
  adopt(term: number, stampMs: number): boolean {
    this.#count(term, stampMs);
    const report = this.#reported;
    this.#reported = undefined;
    if (report?.stampMs !== stampMs || !(this.#behind || this.#unsure)) return false;
    if (report.sure) this.#unsure = false;
    if (report.logTimeMs - this.#estimate.logTimeMs <= this.#toleranceMs) return false;
    this.#estimate = { logTimeMs: report.logTimeMs, atMs: this.#estimate.atMs };
    return true;
  }

  /** Whether a pause of this length is more than an election. */
  isOutage(pauseMs: number): boolean {
    return pauseMs > this.#silentMs;
  }

  /** Makes a leader continue from a stamp that it has written itself, before {@link begin}. */
  continueFromStamp(stampMs: number): void {
    this.#stampMs = stampMs;
    this.#unsure = false;
    this.acceptLeaderTime();
  }

  /**
   * Starts stamping. Call it once this leader has applied an entry of its own term, and so all earlier stamps.
   *
   * @returns whether its estimate is {@link sure}. If not, its stamp would undo what other members have counted, and it
   *   should wait for them to request leadership
   */
  begin(term: number, stampMs: number, resume?: (term: number, logTimeMs: number) => number): boolean {
    const { sure } = this;
    if (this.ready(term)) return sure;
    this.#count(term, stampMs);
    // Above all earlier stamps, so that every member can tell that this leader has stamped.
    const [logTimeMs, atMs] = [Math.max(this.#estimate.logTimeMs, stampMs + 1), this.#estimate.atMs];
    this.#estimate = { logTimeMs: resume?.(term, logTimeMs) ?? logTimeMs, atMs };
    this.#stamping = term;
    this.#stampingSinceMs = atMs;
    this.#behind = false;
    this.#previousLeaderMs = 0;
    this.#last = 0;
    return sure;
  }

  /**
   * Returns true once, when a leader that was not sure should stamp its log time for all members to continue from.
   *
   * @param stampMs the newest stamp applied locally. If this leader has already stamped, no other stamp is needed
   */
  unopposed(stampMs: number): boolean {
    if (!this.#unsure || this.#stamping === 0) return false;
    if (this.#clock.now() - this.#stampingSinceMs < this.#unopposedMs) return false;
    this.#unsure = false;
    return stampMs <= this.#stampMs;
  }

  /** Call it when the leader, role or term changes. A leader's own time counts until now. */
  end(stampMs: number): void {
    if (this.#leads) this.#count(this.#term, stampMs);
    this.#leads = false;
    this.#stamping = 0;
  }

  #count(term: number, stampMs: number): void {
    const atMs = this.#clock.now();
    const passedMs = Math.max(0, atMs - this.#estimate.atMs);
    if (!this.#leads && passedMs > this.#silentMs) this.#behind = true;
    if (term !== this.#term) this.#previousLeaderMs = Math.max(this.#previousLeaderMs, this.#estimate.logTimeMs);
    const countedMs = term === this.#term ? passedMs : 0;
    const logTimeMs = Math.max(this.#estimate.logTimeMs + countedMs, stampMs);
    // Leases may have been renewed at a stamp, so continuing from a later time would expire them early.
    const fromOtherLeader = stampMs > this.#stampMs && this.#stamping === 0;
    this.#estimate = { logTimeMs: fromOtherLeader ? stampMs : logTimeMs, atMs };
    if (fromOtherLeader) this.#previousLeaderMs = 0;
    if (stampMs > this.#stampMs) {
      // A stamp that a restarted member finds, in its own log for example, may be hours old.
      const arrived = term === this.#term && (!this.#leads || this.#stamping !== 0);
      this.#unsure = !arrived && this.#behind;
    }
    this.#term = term;
    this.#stampMs = Math.max(this.#stampMs, stampMs);
  }

  /** The estimate to save for the next process. @param stampMs the newest stamp applied locally */
  note(stampMs: number): LogTimeNote {
    const newer = stampMs > this.#stampMs && this.#stamping === 0;
    const logTimeMs = this.now() ?? (newer ? stampMs : this.#estimate.logTimeMs);
    return { stampMs: Math.max(stampMs, this.#stampMs), logTimeMs };
  }

  /** The estimate to send to a candidate. @param stampMs the newest stamp applied locally */
  report(stampMs: number): LogTimeReport {
    return { ...this.note(stampMs), sure: !this.#unsure && !this.#behind };
  }

  /** Whether this leader may stamp in this term yet. */
  ready(term: number): boolean {
    return this.#stamping === term && term !== 0;
  }

  /** Log time now; undefined when this member may not stamp. */
  now(): number | undefined {
    if (this.#stamping === 0) return undefined;
    const { logTimeMs, atMs } = this.#estimate;
    // The clock should be monotonic, but log time must not decrease even if it steps back.
    this.#last = Math.max(this.#last, Math.floor(logTimeMs + (this.#clock.now() - atMs)));
    return this.#last;
  }

  /**
   * Whether this member was down or partitioned, so that its estimate is only the newest stamp, which may be hours old.
   * The next entry with any command fixes that.
   */
  get behind(): boolean {
    return this.#behind;
  }

  /**
   * Whether this member has counted more log time than was stamped, and the leader has not stamped yet. That leader
   * must have been down, because one with a good estimate stamps as soon as it leads.
   *
   * @param stampMs the newest stamp applied locally, which may be newer than the leader's last message
   */
  ahead(stampMs: number): boolean {
    return !this.#leads && this.#previousLeaderMs - Math.max(this.#stampMs, stampMs) > this.#toleranceMs;
  }

  /** False while log time comes from the last process's note, or from a stamp of unknown age. */
  get sure(): boolean {
    return !this.#unsure;
  }

  /** No member with a better estimate has requested leadership, so this member stamps as soon as it leads. */
  claim(): void {
    this.#unsure = false;
  }

  /** Discards this member's estimate in favour of the leader's. */
  acceptLeaderTime(): void {
    this.#previousLeaderMs = 0;
    this.#estimate = { logTimeMs: this.#stampMs, atMs: this.#clock.now() };
  }

  /** Call it when an entry that was stamped after this member's return has been applied. */
  caughtUp(): void {
    this.#behind = false;
  }
}
