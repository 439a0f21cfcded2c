import type { Clock } from '../ports/clock.js';
import type { NodeOptions } from './options.js';

/** Log time, as far as one member knows it, at a moment of its own clock. */
interface Known {
  readonly logTimeMs: number;
  readonly atMs: number;
}

/** Log time as a member knew it: for its next process. */
export interface LogTimeNote {
  /** The newest stamp that it had taken into account. */
  readonly stampMs: number;
  readonly logTimeMs: number;
}

/** Log time as a member reports it in an election. */
export interface LogTimeReport extends LogTimeNote {
  /** The member has followed a leader ever since a stamp of which it knows the age. */
  readonly sure: boolean;
}

type LogTimeOptions = Pick<NodeOptions, 'electionTimeoutMs' | 'heartbeatMs'>;

/** Silence of its leaders, in election timeouts, after which a member may have missed stamps, and gets old ones. */
const silentTimeouts = 3;
/**
 * Heartbeats by which two members that know log time may differ: the last one that each heard, and the way of stamps.
 */
const apartHeartbeats = 3;
/**
 * Heartbeats after which a leader that has log time from its last process stamps it all the same: whoever knows it
 * better has asked to lead by then.
 */
const unopposedHeartbeats = 30;

/**
 * The stamps of a leader: log time as it stood when it began to lead, plus the monotonic time since.
 *
 * Log time is kept by entries, and a quiet leader writes none: a successor that went on from the last stamp would take
 * back all the time since, and what was to live for a minute would live for as long as leaders change. So every member
 * counts on from the newest stamp for as long as it hears its leader. A leader of one term leads without a break, so
 * what passed between two of its messages counts too; what passed between two leaders does not. Each new stamp is
 * believed more than what was counted: a clock that is a little fast must not add up over months, and end every lease
 * at once when its member leads.
 *
 * So log time never goes back, needs no agreement between clocks, and stands still while there is no leader: nothing
 * expires during an outage.
 */
export class LogTime {
  readonly #clock: Clock;
  readonly #silentMs: number;
  readonly #apartMs: number;
  readonly #unopposedMs: number;
  #known: Known = { logTimeMs: 0, atMs: 0 };
  /** The newest stamp that is taken into account. */
  #stampMs = 0;
  /** The term that is counted; 0: nobody has been heard of since this member started. */
  #term = 0;
  /** This member leads that term. */
  #leads = false;
  /** The term in which this member may stamp. */
  #stamping = 0;
  #stampingSinceMs = 0;
  #last = 0;
  /** Log time comes from the last process's note, or from a stamp of unknown age. Others may know it better. */
  #unsure = false;
  /** The latest log time that other members have reported. */
  #reported: LogTimeReport | undefined;
  #behind = true;
  /** Log time when the leader before was heard last, until the present one has shown that it knows it. */
  #beforeMs = 0;

  /** @param note of the last process: newer stamps than it knew are believed more */
  constructor(clock: Clock, { electionTimeoutMs, heartbeatMs }: LogTimeOptions, note?: LogTimeNote) {
    this.#clock = clock;
    if (note !== undefined) {
      this.#unsure = true;
      this.#known = { logTimeMs: note.logTimeMs, atMs: clock.now() };
      this.#stampMs = note.stampMs;
    }
    this.#silentMs = silentTimeouts * electionTimeoutMs;
    this.#apartMs = apartHeartbeats * heartbeatMs;
    this.#unopposedMs = unopposedHeartbeats * heartbeatMs;
  }

  /**
   * The leader of a term, another member, has said something.
   *
   * @param stampMs the newest stamp that was applied here
   */
  heard(term: number, stampMs: number): void {
    this.#count(term, stampMs);
  }

  /** This member leads from now on. */
  lead(term: number, stampMs: number): void {
    this.#count(term, stampMs);
    this.#leads = true;
  }

  /** Another member has reported its log time in an election. */
  reported(report: LogTimeReport): void {
    const { stampMs = -1, logTimeMs = 0 } = this.#reported ?? {};
    if (report.stampMs > stampMs || (report.stampMs === stampMs && report.logTimeMs >= logTimeMs))
      this.#reported = report;
  }

  /**
   * A new leader that was away continues from what its voters have counted. Its first write would otherwise take that
   * time back on all members. Call it before {@link begin}.
   *
   * @param stampMs the newest stamp of earlier leaders. Time that was counted from an older one is void
   * @returns whether log time moved forward
   */
  adopt(term: number, stampMs: number): boolean {
    this.#count(term, stampMs);
    const report = this.#reported;
    this.#reported = undefined;
    if (report?.stampMs !== stampMs || !(this.#behind || this.#unsure)) return false;
    if (report.sure) this.#unsure = false;
    if (report.logTimeMs - this.#known.logTimeMs <= this.#apartMs) return false;
    this.#known = { logTimeMs: report.logTimeMs, atMs: this.#known.atMs };
    return true;
  }

  /**
   * This leader has applied an entry of its own term, and with it everything that earlier leaders stamped.
   *
   * @returns whether it knows log time as well as anybody does. One that is not {@link sure} does not: its stamp would
   *   take back what others have counted, and they lead in its place if it leaves them the time
   */
  begin(term: number, stampMs: number, resume?: (term: number, logTimeMs: number) => number): boolean {
    const { sure } = this;
    if (this.ready(term)) return sure;
    this.#count(term, stampMs);
    // Above all others' stamps, so that everybody sees that this one has stamped.
    const [logTimeMs, atMs] = [Math.max(this.#known.logTimeMs, stampMs + 1), this.#known.atMs];
    this.#known = { logTimeMs: resume?.(term, logTimeMs) ?? logTimeMs, atMs };
    this.#stamping = term;
    this.#stampingSinceMs = atMs;
    this.#behind = false;
    this.#beforeMs = 0;
    this.#last = 0;
    return sure;
  }

  /**
   * Whether it is time, once, for a leader that was not sure to stamp log time, so that all go on from there.
   *
   * @param stampMs the newest stamp that was applied here. One of this leader's own is enough
   */
  unopposed(stampMs: number): boolean {
    if (!this.#unsure || this.#stamping === 0) return false;
    if (this.#clock.now() - this.#stampingSinceMs < this.#unopposedMs) return false;
    this.#unsure = false;
    return stampMs <= this.#stampMs;
  }

  /** Another leader, role or term: a leader's own time has counted until now. */
  end(stampMs: number): void {
    if (this.#leads) this.#count(this.#term, stampMs);
    this.#leads = false;
    this.#stamping = 0;
  }

  #count(term: number, stampMs: number): void {
    const atMs = this.#clock.now();
    const passedMs = Math.max(0, atMs - this.#known.atMs);
    if (!this.#leads && passedMs > this.#silentMs) this.#behind = true;
    if (term !== this.#term) this.#beforeMs = Math.max(this.#beforeMs, this.#known.logTimeMs);
    const countedMs = term === this.#term ? passedMs : 0;
    const logTimeMs = Math.max(this.#known.logTimeMs + countedMs, stampMs);
    // Leases may have been renewed at a stamp: whoever went on from more than that would end them early.
    const isOthers = stampMs > this.#stampMs && this.#stamping === 0;
    this.#known = { logTimeMs: isOthers ? stampMs : logTimeMs, atMs };
    if (isOthers) this.#beforeMs = 0;
    if (stampMs > this.#stampMs) {
      // A stamp that a member finds when it returns, in its own log for example, may be hours old.
      const arrived = term === this.#term && (!this.#leads || this.#stamping !== 0);
      this.#unsure = !arrived && this.#behind;
    }
    this.#term = term;
    this.#stampMs = Math.max(this.#stampMs, stampMs);
  }

  /** What this member knows, for its next process. @param stampMs the newest stamp that was applied here */
  note(stampMs: number): LogTimeNote {
    const newer = stampMs > this.#stampMs && this.#stamping === 0;
    const logTimeMs = this.now() ?? (newer ? stampMs : this.#known.logTimeMs);
    return { stampMs: Math.max(stampMs, this.#stampMs), logTimeMs };
  }

  /** What this member knows, for a candidate. @param stampMs the newest stamp that was applied here */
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
    const { logTimeMs, atMs } = this.#known;
    // A clock that steps back (it should not: it is monotonic) must not take log time with it.
    this.#last = Math.max(this.#last, Math.floor(logTimeMs + (this.#clock.now() - atMs)));
    return this.#last;
  }

  /**
   * Whether this member was away, so that it knows log time only as of the newest entry with a stamp: that may be hours
   * old. One more entry, made by any command, puts it right.
   */
  get behind(): boolean {
    return this.#behind;
  }

  /**
   * Whether this member knows of more log time than was stamped, and the leader has not stamped yet: that one was away.
   * One that knows the time stamps as soon as it leads.
   *
   * @param stampMs the newest stamp that was applied here; it may have come since the leader was heard last
   */
  ahead(stampMs: number): boolean {
    return !this.#leads && this.#beforeMs - Math.max(this.#stampMs, stampMs) > this.#apartMs;
  }

  /** False while log time comes from the last process's note, or from a stamp of unknown age. */
  get sure(): boolean {
    return !this.#unsure;
  }

  /** Nobody who is more sure of it has asked to lead for it: this member stamps as soon as it leads. */
  claim(): void {
    this.#unsure = false;
  }

  /** The leader's time is believed, whatever this member knows. */
  giveIn(): void {
    this.#beforeMs = 0;
    this.#known = { logTimeMs: this.#stampMs, atMs: this.#clock.now() };
  }

  /** An entry that was stamped since this member is back has been applied. */
  caughtUp(): void {
    this.#behind = false;
  }
}
