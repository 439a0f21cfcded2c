import type { Clock, Random } from '@coterie/raft';

/** The minimum time between two resends, in ms. */
const resendGapMs = 20;
/** The longest backoff, as a multiple of `resendMs`. */
const backoffMax = 8;

/** Options of a {@link ResendSchedule}. */
export interface ResendTimes {
  readonly clock: Clock;
  readonly random: Random;
  /** Pending commands are resent after about this long without progress. */
  readonly resendMs: number;
}

/** Decides when pending commands are resent: after a timeout, a reported gap or a refused submit. */
export class ResendSchedule {
  readonly #times: ResendTimes;
  #backoff = 1;
  #dueAt = 0;
  #last = -Infinity;
  #before = -Infinity;
  #lastGap = 0;
  /** A resend was asked for, and had to wait. Nothing has settled since. */
  #owed = false;
  /** When the resend for a gap is repeated, unless the gap is filled first. */
  #gapRetryAt = Infinity;

  constructor(times: ResendTimes) {
    this.#times = times;
  }

  /** Whether a probe is enough for the resend that is due, because nothing is known to be lost. */
  beginProbe(): boolean {
    if (this.#owed || this.#gapRetryAt < Infinity) return false;
    // A probe fills no gap, so its report counts even if it repeats the last one.
    this.#lastGap = 0;
    return true;
  }

  /** Resets the backoff after progress or a leader change. */
  resetBackoff(): void {
    this.#backoff = 1;
  }

  /** Restarts the timeout after a command was sent or settled. */
  postpone(now = this.#times.clock.now()): void {
    this.#dueAt = now + this.#times.resendMs * this.#backoff * (0.75 + this.#jitter() / 2);
  }

  /** @returns whether a resend is allowed now; otherwise it is scheduled for the next sweep */
  soon(now: number): boolean {
    this.#owed = true;
    if (now - this.#last >= resendGapMs) return true;
    this.#dueAt = Math.min(this.#dueAt, now);
    return false;
  }

  /** Records a resend. */
  begin(now: number): void {
    this.#owed = false;
    this.#before = this.#last;
    this.#last = now;
    this.#gapRetryAt = Infinity;
    this.postpone(now);
  }

  /** The resend was refused, so it does not delay the next one. */
  undoBegin(): void {
    this.#last = this.#before;
    this.#owed = true;
  }

  /** The command that opens a session was refused. It is retried soon, like a write. */
  openingRefused(): void {
    this.resetBackoff();
    this.#dueAt = this.#times.clock.now() + resendGapMs;
  }

  /**
   * Apply opened no session.
   *
   * @param full the table is full, so retries are slower: each one wastes an entry
   */
  notOpened(full: boolean): void {
    const { clock, resendMs } = this.#times;
    this.#dueAt = clock.now() + (full ? resendMs / 2 : resendGapMs) * (1 + this.#jitter());
  }

  /** The sequences of a new session begin at 1. */
  sessionOpened(): void {
    this.#owed = false;
    this.#lastGap = 0;
  }

  /**
   * Records a gap that apply reported.
   *
   * @returns whether to resend; all commands in transit report the same gap, and one resend covers them
   */
  gap(expected: number, now: number): boolean {
    const { resendMs } = this.#times;
    if (expected === this.#lastGap && now - this.#last < resendMs / 4) return false;
    this.#lastGap = expected;
    return true;
  }

  /** A leader that has not applied the entry with the gap yet drops the resend as a duplicate, so it is repeated. */
  retryGap(now: number): void {
    this.#gapRetryAt = Math.min(this.#gapRetryAt, now + this.#times.resendMs / 8);
  }

  settled(sequence: number): void {
    this.#owed = false;
    if (sequence >= this.#lastGap) this.#gapRetryAt = Infinity;
  }

  /** Whether a resend is due. Call it once per sweep: each timeout doubles the backoff. */
  due(now: number): boolean {
    if (now < Math.min(this.#dueAt, this.#gapRetryAt)) return false;
    if (now >= this.#dueAt) this.#backoff = Math.min(this.#backoff * 2, backoffMax);
    return true;
  }

  /** In [0, 1), in steps of a thousandth. */
  #jitter(): number {
    return this.#times.random.nextInt(1_000) / 1_000;
  }
}
