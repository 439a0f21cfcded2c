import { CoterieError, invariant } from '@coterie/errors';
import type { SubmitRefusal } from '@coterie/raft';
import {
  decodeCommand,
  encodeCloseSession,
  encodeSkip,
  encodeTouch,
  encodeWrite,
  readdress,
  refusalError,
  replicatedLimits,
  resolveLimits,
} from '@coterie/kv/commands';
import type { MvccLimits, WriteRequest, WriteResult } from '@coterie/kv/commands';
import type { CallControl, TracedRequest } from '@coterie/kv';
import { Call } from './call.js';
import { InflightWindow } from './inflight-window.js';
import type { ProposerOptions } from './proposer-options.js';
import type { KeptOutcome, SessionListener } from './replica.js';
import { ResendSchedule } from './resend-schedule.js';
import { SessionOpening } from './session-opening.js';
import * as refused from './write-errors.js';

/** The precision of deadlines and resends, in ms. */
const sweepMs = 25;
/** The timer slows down after this many sweeps without a write in flight. */
const quietSweeps = 40;
/** An idle session sends a keepalive four times per TTL, so three may be lost. */
const keepaliveMs = replicatedLimits.sessionTtlMs / 4;

/**
 * The client side of an exactly-once session: the writes of one process.
 *
 * Writes are numbered in call order and apply in that order, once each, however often they are sent. After a loss or a
 * leader change, the proposer resends from the lowest pending sequence. A call settles when the local replica has
 * applied its command, so the caller's next local read sees it. A call that times out or is aborted becomes a skip.
 *
 * A session expires if its process does not run for the TTL. If the log reports that, unsettled commands can never
 * apply, so they move to a new session. If a snapshot reports it, submitted writes fail with ERR_SESSION_EXPIRED and
 * outcome 'unknown'.
 */
export class Proposer implements SessionListener {
  readonly #options: ProposerOptions & { readonly requestTimeoutMs: number; readonly limits: MvccLimits };
  readonly #window: InflightWindow;
  readonly #opening: SessionOpening;
  readonly #resends: ResendSchedule;
  #session = 0;
  #closed: CoterieError | undefined;
  #timer: unknown;
  #timerMs = 0;
  #quiet = 0;
  #progressed = false;
  /** The time of the last sweep that saw a write settle. */
  #progressMs = -Infinity;
  /** Why the last submit was refused. */
  #refused: SubmitRefusal | undefined;
  /** The session table is full. */
  #tableFull = false;
  /** Resolves the promise of `end`. */
  #ending: (() => void) | undefined;

  constructor(options: ProposerOptions) {
    const { clock, random, requestTimeoutMs = 10_000, resendMs = 1_000 } = options;
    this.#options = { ...options, requestTimeoutMs, limits: resolveLimits(options.limits) };
    this.#window = new InflightWindow(options.sentBytesMax);
    this.#opening = new SessionOpening(random, options.owner);
    this.#resends = new ResendSchedule({ clock, random, resendMs });
    options.replica.listen(this);
  }

  /** The number of commands in flight, including those whose call has already ended. */
  get open(): number {
    return this.#window.count;
  }

  /** Returns ERR_OVERLOADED if no further write fits, or if the given one should wait for a slow cluster. */
  whyFull(request?: WriteRequest): CoterieError | undefined {
    const { count, bytes } = this.#window;
    const { openOperations, openBytes } = this.#options.limits;
    const full = count >= openOperations || bytes >= openBytes || this.#window.holdsBack(request);
    return full ? refused.overloadedError(count, bytes) : undefined;
  }

  /** See `WriteQueue.flush`. */
  endSlowStart(): void {
    this.#window.endSlowStart();
  }

  /** The current session id, or 0 without a session. */
  get session(): number {
    return this.#session;
  }

  /** The nonce of the latest session, open or opening. Presenting it proves ownership of the session. */
  get nonce(): string | undefined {
    return this.#opening.latest;
  }

  /**
   * Issues a write that passed `checkRequest`.
   *
   * @throws CoterieError (as a rejection, with `outcome`) the errors of apply; ERR_OVERLOADED, ERR_TIMEOUT,
   *   ERR_NO_LEADER, ERR_ABORTED, ERR_CLOSED, ERR_SESSION_EXPIRED, ERR_RESULT_GONE
   */
  write(request: TracedRequest, control: CallControl = {}): Promise<WriteResult> {
    const { signal } = control;
    const closed = this.#closed ?? (this.#ending && refused.closedError());
    if (closed !== undefined) return Promise.reject(refused.withOutcome(closed, 'not-applied'));
    if (signal?.aborted === true) return Promise.reject(refused.abortError(signal, 'not-applied'));
    const full = this.whyFull();
    if (full !== undefined) return Promise.reject(full);
    const window = this.#window;
    const sequence = window.next;
    let bytes: Uint8Array;
    try {
      bytes = encodeWrite(this.#session, sequence, window.lowest, request);
    } catch (error) {
      return Promise.reject(
        error instanceof CoterieError ? refused.withOutcome(error, 'not-applied') : (error as Error),
      );
    }
    return new Promise((resolve, reject) => {
      const abandon = signal === undefined ? undefined : () => this.#aborted(call, signal);
      const call = new Call(resolve, reject, this.#deadline(control.timeoutMs), signal, abandon);
      if (control.timeoutMs === undefined && this.#options.patient === true)
        call.stallTimeoutMs = this.#options.requestTimeoutMs;
      window.push({ bytes, call, skipped: false, trace: request.trace, flight: undefined });
      this.#awake();
      if (this.#session === 0) this.#openSession();
      else if (window.unsent === sequence) (this.#options.later ?? ((submit) => submit()))(this.#submitUnsent);
    });
  }

  /** Call this whenever the known leader changes, including from or to none. */
  leaderChanged(): void {
    if (this.#closed !== undefined) return;
    this.#resends.resetBackoff();
    this.#resendSoon();
  }

  /**
   * Refuses new writes and closes the session after the last one, which frees its slot. Call it once, and then
   * call `close`. Resolves when the session has ended, or on `close`.
   */
  end(): Promise<void> {
    if (this.#closed !== undefined) return Promise.resolve();
    return new Promise((resolve) => {
      this.#ending = resolve;
      this.#endSession();
    });
  }

  /**
   * Rejects all pending calls and stops the timer. Submitted writes may still apply. Idempotent.
   *
   * @param reason default ERR_CLOSED; each call gets its own outcome
   */
  close(reason: CoterieError = refused.closedError()): void {
    if (this.#closed !== undefined) return;
    this.#closed = reason;
    this.#ending?.();
    this.#setTimer(0);
    const sent = this.#window.unsent - this.#window.lowest;
    this.#window.restart().forEach(({ call }, at) => {
      call?.reject(refused.withOutcome(reason, at < sent ? 'unknown' : 'not-applied'));
    });
  }

  /**
   * Drops the session without a log entry, because the log was replaced.
   *
   * @param whyFail returns the error for a pending write, or undefined to move it to the next session
   */
  abandonSession(whyFail: (request: WriteRequest, sent: boolean) => CoterieError | undefined): void {
    if (this.#closed !== undefined) return;
    this.#opening.done();
    this.#renew((bytes, sent) => {
      const command = decodeCommand(bytes);
      return command.kind === 'write' ? whyFail(command.request, sent) : undefined;
    });
  }

  // ------------------------------------------------------------------------------------------ what the replica tells

  opened(nonce: string, session: number | undefined, full = false): void {
    if (this.#closed !== undefined || nonce !== this.#opening.nonce) return;
    this.#tableFull = full;
    if (session === undefined) {
      this.#resends.notOpened(full);
      return;
    }
    if (this.#options.replica.sessions.lastSequence(session) > 0) {
      // We have sent nothing in this session, so another process drew the same nonce, such as an earlier run with the
      // same seed. Our commands would count as duplicates of its commands.
      this.#submitOpening(this.#opening.begin());
      return;
    }
    this.#opening.done();
    this.#session = session;
    this.#window.readdress(session);
    this.#resends.sessionOpened();
    this.#progressed = true;
    this.#submitFrom(this.#window.unsent);
  }

  settled(session: number, sequence: number, outcome: KeptOutcome): void {
    const window = this.#window;
    if (session !== this.#session || this.#closed !== undefined) return;
    if (sequence < window.lowest || sequence >= window.next) return;
    const { roundEnd } = window;
    // The log never skips a sequence. After a snapshot, `rebound` has settled the skipped ones.
    while (window.lowest < sequence) this.#settleLowest(this.#options.replica.sessions.outcome(session, window.lowest));
    this.#settleLowest(outcome);
    this.#progressed = true;
    this.#resends.settled(sequence);
    if (window.roundEnd !== roundEnd) this.#resend(this.#options.clock.now());
  }

  gap(session: number, expected: number, rejected?: number): void {
    if (session !== this.#session || this.#closed !== undefined) return;
    const now = this.#options.clock.now();
    const isDue = this.#resends.gap(expected, now);
    if (isDue) this.#window.lost();
    if (rejected === expected && expected === this.#window.lowest && this.#window.postponed()) this.#resend(now);
    else if (isDue) this.#resendSoon();
    // If the expected command itself was refused, no resend is in transit, and a backoff could outlast a lease.
    else if (rejected !== expected) return;
    this.#resends.retryGap(now);
  }

  ended(session: number): void {
    if (session !== this.#session || this.#closed !== undefined) return;
    this.#renew(() => undefined);
  }

  rebound(): void {
    if (this.#closed !== undefined) return;
    const { sessions } = this.#options.replica;
    if (this.#session === 0) {
      const { nonce } = this.#opening;
      const session = nonce === undefined ? undefined : sessions.find(nonce);
      if (nonce !== undefined && session !== undefined) this.opened(nonce, session);
      return;
    }
    if (!sessions.has(this.#session)) {
      // A snapshot hides what happened before the session ended, so submitted writes may have been applied.
      this.#renew((_, sent) => (sent ? refused.sessionExpiredError() : undefined));
      return;
    }
    const last = sessions.lastSequence(this.#session);
    while (this.#window.count > 0 && this.#window.lowest <= last) {
      this.#settleLowest(sessions.outcome(this.#session, this.#window.lowest), true);
    }
    this.#resendSoon();
  }

  // ---------------------------------------------------------------------------------------------------------- settling

  /** @param stripped the outcome comes from the session table, which stores no entries */
  #settleLowest(outcome: KeptOutcome, stripped = false): void {
    const { call, bytes } = this.#window.shift();
    if (call === undefined) return;
    if (outcome === 'gone' || outcome === 'not-seen') call.reject(refused.resultGoneError());
    else if (outcome.kind === 'refused')
      call.reject(this.#options.errorOf?.(this.#window.lowest - 1, outcome.code) ?? refusalError(outcome));
    else if (stripped) call.resolveFromHistory(this.#options.replica, bytes, outcome);
    else call.resolve(outcome);
  }

  #aborted(call: Call, signal: AbortSignal): void {
    const window = this.#window;
    for (let sequence = window.lowest; sequence < window.next; sequence++) {
      if (window.at(sequence).call !== call) continue;
      this.#abandon(sequence, (outcome) => refused.abortError(signal, outcome));
      window.dropSkippedTail();
      return;
    }
  }

  /** Ends a call early. A skip takes its sequence, unless a copy that was already sent reaches the log first. */
  #abandon(sequence: number, error: (outcome: 'unknown' | 'not-applied') => CoterieError): void {
    const command = this.#window.at(sequence);
    const sent = sequence < this.#window.unsent;
    const { call } = command;
    command.call = undefined;
    command.skipped = !sent;
    const skip = encodeSkip(this.#session, sequence, this.#window.lowest);
    if (sent) command.substitute = skip;
    else this.#window.replace(sequence, skip);
    call?.reject(error(sent ? 'unknown' : 'not-applied'));
  }

  // ----------------------------------------------------------------------------------------------------------- session

  #openSession(): void {
    if (this.#opening.nonce === undefined) this.#submitOpening(this.#opening.begin());
    // All earlier calls were abandoned, and the open command sent for them may be late or lost.
    else if (this.#window.count === 1) this.#resendSoon();
  }

  /** @returns whether it was accepted */
  #submitOpening(command: Uint8Array): boolean {
    const taken = this.#submit([command]);
    if (taken) this.#resends.postpone();
    else this.#resends.openingRefused();
    return taken;
  }

  /** Moves pending writes to a new session in order, unless `whyFail` returns an error for them. */
  #renew(whyFail: (command: Uint8Array, sent: boolean) => CoterieError | undefined): void {
    const window = this.#window;
    const sent = window.unsent - window.lowest;
    this.#session = 0;
    for (const [at, command] of window.restart().entries()) {
      if (command.call === undefined) continue;
      const error = whyFail(command.bytes, at < sent);
      if (error !== undefined) {
        command.call.reject(error);
        continue;
      }
      // Submitted bytes may still be in transit, so they are copied before they are changed.
      const bytes = at < sent ? new Uint8Array(command.bytes) : command.bytes;
      readdress(bytes, 0, window.next, window.lowest);
      window.push({ ...command, bytes });
    }
    if (this.#ending !== undefined) this.#endSession();
    else if (window.count > 0) this.#openSession();
  }

  /** Sends the close command after all pending writes, unless there is neither a session nor a write. */
  #endSession(): void {
    const window = this.#window;
    // A full window has no space for the close command, so the session is left to expire.
    if ((this.#session === 0 && window.count === 0) || this.whyFull() !== undefined) {
      this.#ending?.();
      return;
    }
    const bytes = encodeCloseSession(this.#session, window.next, window.lowest);
    window.push({ bytes, call: undefined, skipped: false });
    this.#awake();
    if (this.#session === 0) this.#openSession();
    else this.#submitFrom(window.unsent);
  }

  // ----------------------------------------------------------------------------------------------------------- sending

  #resendSoon(): void {
    const now = this.#options.clock.now();
    if (this.#resends.soon(now)) this.#resend(now);
  }

  #resend(now: number, first = this.#window.lowest): void {
    this.#resends.begin(now);
    let taken = true;
    if (this.#session !== 0) taken = this.#submitFrom(first);
    else if (this.#opening.nonce !== undefined) taken = this.#submitOpening(this.#opening.again());
    else if (this.#window.count > 0) this.#openSession();
    if (!taken) this.#resends.undoBegin();
  }

  #submit(commands: readonly Uint8Array[]): boolean {
    const result = this.#options.submit(commands, this.#window.tracesOf(commands));
    this.#refused = result.ok ? undefined : result.reason;
    return result.ok;
  }

  readonly #submitUnsent = (): void => {
    if (this.#session !== 0 && this.#window.unsent < this.#window.next) this.#submitFrom(this.#window.unsent);
  };

  get #whyNotSubmitted(): SubmitRefusal | 'crowded' | undefined {
    if (this.#options.leaderKnown?.() === false) return 'noLeader';
    if (this.#tableFull) return 'crowded';
    return this.#refused ?? (this.#window.sendLimit() < this.#window.next ? 'overloaded' : undefined);
  }

  /**
   * Submits batches from a sequence on, until one is refused or the send window is full.
   *
   * @returns whether the first was accepted
   */
  #submitFrom(first: number): boolean {
    const window = this.#window;
    let sequence = first;
    invariant(window.count === 0 || window.sendLimit() > window.lowest, 'the lowest command can always be sent');
    while (sequence < window.sendLimit()) {
      const batch = window.batchFrom(sequence);
      if (!this.#submit(batch)) return sequence > first;
      sequence += batch.length;
      window.sentBelow(sequence);
    }
    return true;
  }

  // -------------------------------------------------------------------------------------------------------------- time

  #deadline(timeoutMs: number | undefined): number {
    const limit = timeoutMs ?? this.#options.requestTimeoutMs;
    return limit === 0 ? Infinity : this.#options.clock.now() + limit;
  }

  #awake(): void {
    this.#quiet = 0;
    if (this.#timerMs === sweepMs) return;
    this.#setTimer(sweepMs);
    this.#resends.postpone();
  }

  /** @param ms 0: no timer */
  #setTimer(ms: number): void {
    const { clock } = this.#options;
    if (this.#timerMs !== 0) clock.clearInterval(this.#timer);
    this.#timerMs = ms;
    this.#timer = ms === 0 ? undefined : clock.setInterval(() => this.#tick(), ms);
  }

  #tick(): void {
    this.#window.pace(this.#options.clock.now());
    if (this.#window.count > 0) this.#sweep();
    else if (this.#timerMs === keepaliveMs) {
      if (this.#session !== 0) this.#submit([encodeTouch(this.#session, this.#window.lowest)]);
    } else if (++this.#quiet >= quietSweeps) this.#setTimer(this.#session === 0 ? 0 : keepaliveMs);
  }

  #sweep(): void {
    const window = this.#window;
    const now = this.#options.clock.now();
    if (this.#progressed) this.#progressMs = now;
    const paused = this.#options.whyPaused?.();
    for (let sequence = window.lowest; sequence < window.next; sequence++) {
      const { call } = window.at(sequence);
      if (call === undefined) continue;
      if (paused !== undefined && sequence >= window.unsent)
        this.#abandon(sequence, (outcome) => refused.withOutcome(paused, outcome));
      else if (Math.max(call.deadline, this.#progressMs + call.stallTimeoutMs) <= now)
        this.#abandon(sequence, (outcome) => refused.timeoutError(outcome, this.#whyNotSubmitted));
    }
    window.dropSkippedTail();
    if (this.#progressed) {
      this.#progressed = false;
      this.#resends.resetBackoff();
      this.#resends.postpone(now);
    }
    this.#submitUnsent();
    if (!this.#resends.due(now)) return;
    this.#resend(now, this.#resends.beginProbe() ? window.probe(this.#session) : window.lowest);
  }
}
