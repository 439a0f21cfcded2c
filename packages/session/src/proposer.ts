import { CoterieError } from '@coterie/errors';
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
import type { CallControl } from '@coterie/kv';
import { Call } from './call.js';
import { InflightWindow } from './inflight-window.js';
import type { ProposerOptions } from './proposer-options.js';
import type { KeptOutcome, SessionListener } from './replica.js';
import { ResendSchedule } from './resend-schedule.js';
import { SessionOpening } from './session-opening.js';
import * as refused from './write-errors.js';

/** How exact deadlines are, in ms, and how often a resend may be due. */
const sweepMs = 25;
/** Sweeps with nothing open after which the timer slows down. */
const quietSweeps = 40;
/** An idle session is heard of this often: four times in its life, so that three may be lost. */
const touchMs = replicatedLimits.sessionTtlMs / 4;

/**
 * The client side of an exactly-once session: the writes of one process.
 *
 * They are numbered in the order of the calls and apply in that order, each once, however often they are sent: what is
 * lost on the way or with a leader is sent again from the lowest open one on. A call settles when the replica beside it
 * has applied its command, so that the caller's next local read sees it. A call that ends earlier (its deadline, its
 * signal) leaves its command in its place.
 *
 * A session that ended (this process did not run for its TTL) is replaced without a trace where the log told so: a
 * command that was not settled by then can never be applied, and is issued again in a new session. Where a snapshot
 * told so, what had been submitted is ERR_SESSION_EXPIRED with outcome 'unknown'.
 */
export class Proposer implements SessionListener {
  readonly #options: ProposerOptions & { readonly requestTimeoutMs: number; readonly limits: MvccLimits };
  readonly #window = new InflightWindow();
  readonly #opening: SessionOpening;
  readonly #resends: ResendSchedule;
  #session = 0;
  #closed: CoterieError | undefined;

  #timer: unknown;
  #timerMs = 0;
  #quiet = 0;

  #moved = false;
  /** When something was last settled, as far as the timer saw. */
  #movedMs = -Infinity;
  /** Why nothing was taken when it was last tried. */
  #refused: SubmitRefusal | undefined;
  /** There are too many sessions to open one. */
  #crowded = false;
  /** Called when the session has ended after `end`. */
  #ending: (() => void) | undefined;

  constructor(options: ProposerOptions) {
    const { clock, random, requestTimeoutMs = 10_000, resendMs = 1_000 } = options;
    this.#options = { ...options, requestTimeoutMs, limits: resolveLimits(options.limits) };
    this.#opening = new SessionOpening(random, options.owner);
    this.#resends = new ResendSchedule({ clock, random, resendMs });
    options.replica.listen(this);
  }

  /** Operations without a known fate; those that nobody waits for any more are among them. */
  get open(): number {
    return this.#window.count;
  }

  /** Why no further operation is taken, if none is: ERR_OVERLOADED. */
  whyFull(): CoterieError | undefined {
    const { count, bytes } = this.#window;
    const { openOperations, openBytes } = this.#options.limits;
    const full = count >= openOperations || bytes >= openBytes;
    return full ? refused.overloadedError(count, bytes) : undefined;
  }

  /** The id of the present session; 0 while there is none. */
  get session(): number {
    return this.#session;
  }

  /** Of the latest session, open or not yet. Who knows it has proved that the session is his. */
  get nonce(): string | undefined {
    return this.#opening.latest;
  }

  /**
   * Issues a write that passed `checkRequest`.
   * @throws CoterieError (as a rejection, with `outcome`) the refusals of apply; ERR_OVERLOADED, ERR_TIMEOUT,
   *   ERR_NO_LEADER, ERR_ABORTED, ERR_CLOSED, ERR_SESSION_EXPIRED, ERR_RESULT_GONE
   */
  write(request: WriteRequest, control: CallControl = {}): Promise<WriteResult> {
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
      window.push({ bytes, call, skipped: false });
      this.#awake();
      if (this.#session === 0) this.#openSession();
      else if (window.unsent === sequence && this.#submit([bytes])) window.sentBelow(sequence + 1);
    });
  }

  /** To be called whenever the known leader changed, also from or to none. */
  leaderChanged(): void {
    if (this.#closed !== undefined) return;
    this.#resends.trust();
    this.#resendSoon();
  }

  /**
   * Takes no more writes, and ends the session behind the last one: the next process does not find it in its way. To be
   * called once, where apply knows how (the feature level `endings`); `close` follows.
   *
   * @returns resolves when the session has ended, or with `close`
   */
  end(): Promise<void> {
    return new Promise((resolve) => {
      this.#ending = resolve;
      this.#endSession();
    });
  }

  /**
   * Settles every call, stops the timer; idempotent. What was submitted may still be applied.
   *
   * @param reason default ERR_CLOSED; its outcome is set for each call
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
   * Gives up the session without asking the log, because the log was replaced.
   *
   * @param whyFail the error that an open write ends with; without one it moves to the next session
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
    this.#crowded = full;
    if (session === undefined) {
      this.#resends.notOpened(full);
      return;
    }
    if (this.#options.replica.sessions.lastSequence(session) > 0) {
      // Nothing of ours was sent in it yet: somebody drew the same nonce, say an earlier run of this process with the
      // same seed. Its commands would pass for ours and ours for duplicates of them.
      this.#submitOpening(this.#opening.begin());
      return;
    }
    this.#opening.done();
    this.#session = session;
    const window = this.#window;
    for (let sequence = window.lowest; sequence < window.next; sequence++) {
      readdress(window.at(sequence).bytes, session, sequence, window.lowest);
    }
    this.#resends.sessionOpened();
    this.#moved = true;
    this.#submitFrom(window.unsent);
  }

  settled(session: number, sequence: number, outcome: KeptOutcome): void {
    const window = this.#window;
    if (session !== this.#session || this.#closed !== undefined) return;
    if (sequence < window.lowest || sequence >= window.next) return;
    // In the order of the log nothing is ever passed over; after a snapshot `rebound` has settled what was.
    while (window.lowest < sequence) this.#settleLowest(this.#options.replica.sessions.outcome(session, window.lowest));
    this.#settleLowest(outcome);
    this.#moved = true;
    this.#resends.settled(sequence);
  }

  gap(session: number, expected: number): void {
    if (session !== this.#session || this.#closed !== undefined) return;
    const now = this.#options.clock.now();
    if (!this.#resends.gap(expected, now)) return;
    this.#resendSoon();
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
      // A snapshot hides what happened before the end, so what was submitted may or may not have been applied.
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

  /** @param stripped the outcome comes from the session table, which keeps no entries */
  #settleLowest(outcome: KeptOutcome, stripped = false): void {
    const { call, bytes } = this.#window.shift();
    if (call === undefined) return;
    if (outcome === 'gone' || outcome === 'not-seen') {
      call.reject(refused.resultGoneError());
      return;
    }
    if (outcome.kind === 'refused') {
      call.reject(this.#options.errorOf?.(this.#window.lowest - 1, outcome.code) ?? refusalError(outcome));
      return;
    }
    if (!stripped) {
      call.resolve(outcome);
      return;
    }
    call.resolveFromHistory(this.#options.replica, bytes, outcome);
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

  /** Ends a call before the fate of its command is known. */
  #abandon(sequence: number, error: (outcome: 'unknown' | 'not-applied') => CoterieError): void {
    const command = this.#window.at(sequence);
    const sent = sequence < this.#window.unsent;
    const { call } = command;
    command.call = undefined;
    if (!sent) {
      command.skipped = true;
      this.#window.replace(sequence, encodeSkip(this.#session, sequence, this.#window.lowest));
    }
    call?.reject(error(sent ? 'unknown' : 'not-applied'));
  }

  // ----------------------------------------------------------------------------------------------------------- session

  #openSession(): void {
    if (this.#opening.nonce !== undefined) {
      // The first one to wait again after all others were given up: what they left may come late, or never.
      if (this.#window.count === 1) this.#resendSoon();
      return;
    }
    this.#submitOpening(this.#opening.begin());
  }

  /** @returns whether it was taken */
  #submitOpening(command: Uint8Array): boolean {
    const taken = this.#submit([command]);
    if (taken) this.#resends.postpone();
    else this.#resends.openingRefused();
    return taken;
  }

  /** The session is gone: open writes move to a new one, in order, unless `whyFail` ends them. */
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
      // What was handed out may still be under way: those bytes are not ours to change.
      const bytes = at < sent ? new Uint8Array(command.bytes) : command.bytes;
      readdress(bytes, 0, window.next, window.lowest);
      window.push({ ...command, bytes });
    }
    if (this.#ending !== undefined) this.#endSession();
    else if (window.count > 0) this.#openSession();
  }

  /** Behind whatever is open; nothing where there is no session, and nothing that needs one. */
  #endSession(): void {
    const window = this.#window;
    // One that has as much open as there can be is not waited for.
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

  #resend(now: number): void {
    this.#resends.begin(now);
    if (!this.#sendAgain()) this.#resends.takeBack();
  }

  /** @returns false when nobody took it */
  #sendAgain(): boolean {
    if (this.#session !== 0) return this.#submitFrom(this.#window.lowest);
    if (this.#opening.nonce !== undefined) return this.#submitOpening(this.#opening.again());
    if (this.#window.count > 0) this.#openSession();
    return true;
  }

  #submit(commands: readonly Uint8Array[]): boolean {
    const result = this.#options.submit(commands);
    this.#refused = result.ok ? undefined : result.reason;
    return result.ok;
  }

  get #whyNotSubmitted(): SubmitRefusal | 'crowded' | undefined {
    if (this.#options.leaderKnown?.() === false) return 'noLeader';
    return this.#crowded ? 'crowded' : this.#refused;
  }

  /** Hands out everything from a sequence on, in batches, until one is not taken. @returns whether the first one was */
  #submitFrom(first: number): boolean {
    const window = this.#window;
    let sequence = first;
    while (sequence < window.next) {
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
    if (this.#window.count > 0) {
      this.#sweep();
      return;
    }
    if (this.#timerMs === touchMs) {
      if (this.#session !== 0) this.#submit([encodeTouch(this.#session, this.#window.lowest)]);
      return;
    }
    this.#quiet++;
    if (this.#quiet >= quietSweeps) this.#setTimer(this.#session === 0 ? 0 : touchMs);
  }

  #sweep(): void {
    const window = this.#window;
    const now = this.#options.clock.now();
    if (this.#moved) this.#movedMs = now;
    for (let sequence = window.lowest; sequence < window.next; sequence++) {
      const { call } = window.at(sequence);
      if (call !== undefined && Math.max(call.deadline, this.#movedMs + call.stallTimeoutMs) <= now)
        this.#abandon(sequence, (outcome) => refused.timeoutError(outcome, this.#whyNotSubmitted));
    }
    window.dropSkippedTail();
    if (this.#moved) {
      this.#moved = false;
      this.#resends.trust();
      this.#resends.postpone(now);
    }
    if (this.#session !== 0 && window.unsent < window.next) this.#submitFrom(window.unsent);
    if (this.#resends.due(now)) this.#resend(now);
  }
}
