import { CoterieError, type Outcome } from '@coterie/errors';
import type { ChannelSource } from '../../channels/connection.js';
import { recordKinds, type ChannelRecord } from '../../channels/records.js';
import type { CallControl } from '../../engine/engine.js';
import type { KvClock } from '../runtime/system-time.js';

/** The precision of timeouts: a call may end this much late. */
const sweepMs = 10;

/** A `publish`, the start of a subscription, or its end. */
export class PendingCall {
  readonly promise: Promise<void>;
  readonly record: ChannelRecord;
  readonly control: CallControl;
  readonly startMs: number;
  /** Whether the record has left the handle. */
  isSent = false;
  isSettled = false;
  /** Set while a message waits for a shared peer's next host. The progress of later calls is then not its own. */
  inDoubtSinceMs: number | undefined;
  /** Removes the listener of its signal. */
  unlisten: (() => void) | undefined;
  /** Its place in a `LinkedList`. */
  list: object | undefined;
  previous: PendingCall | undefined;
  next: PendingCall | undefined;
  #resolve!: () => void;
  #reject!: (error: CoterieError) => void;

  constructor(record: ChannelRecord, control: CallControl, startMs: number) {
    this.record = record;
    this.control = control;
    this.startMs = startMs;
    this.promise = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
  }

  get isPublish(): boolean {
    return this.record.kind === recordKinds.message;
  }

  /** The outcome of a publish that ends now without an answer. */
  get outcome(): Outcome | undefined {
    if (!this.isPublish) return undefined;
    return this.isSent ? 'unknown' : 'not-applied';
  }

  /** Idempotent. The end of a subscription never fails, because its listener has stopped already. */
  settle(error?: CoterieError): void {
    this.isSettled = true;
    this.unlisten?.();
    if (error === undefined || (!this.isPublish && this.record.number === 0)) this.#resolve();
    else this.#reject(error);
  }
}

/** Calls that end for one reason share their errors, because thousands of stack traces would stall the event loop. */
export function errorsFor(reason: CoterieError): (call: PendingCall) => CoterieError {
  const made = new Map<Outcome, CoterieError>();
  return ({ outcome }) => {
    if (outcome === undefined) return reason;
    const { code, message, cause, ...fields } = reason;
    if (!made.has(outcome)) made.set(outcome, new CoterieError(code, { ...fields, message, cause, outcome }));
    return made.get(outcome)!;
  };
}

/** What {@link CallTimer} needs from the owner of the calls. */
export interface TimedCalls {
  /** The calls that have not settled. */
  pending(): Iterable<PendingCall>;
  /** Rises while calls are accepted. */
  progress(): number;
  expire(calls: readonly PendingCall[], timeoutMs: number): void;
}

/** Enforces the timeouts of all pending calls with one timer, which also keeps the process alive for them. */
export class CallTimer {
  readonly #clock: KvClock;
  readonly #source: Pick<ChannelSource, 'timeoutMs' | 'patient'>;
  readonly #calls: TimedCalls;
  #timer: unknown;
  /** No deadline is earlier than this. */
  #earliestMs = Infinity;
  #progress = { count: 0, atMs: -Infinity };

  constructor(clock: KvClock, source: Pick<ChannelSource, 'timeoutMs' | 'patient'>, calls: TimedCalls) {
    this.#clock = clock.forCalls ?? clock;
    this.#source = source;
    this.#calls = calls;
  }

  add(call: PendingCall): void {
    this.#earliestMs = Math.min(this.#earliestMs, this.#deadlineOf(call));
  }

  /** Starts or stops the timer. A call that is accepted within its own event-loop iteration never needs it. */
  run(on: boolean): void {
    if (on) this.#timer ??= this.#clock.setInterval(() => this.#sweep(), sweepMs);
    else if (this.#timer !== undefined) {
      this.#clock.clearInterval(this.#timer);
      this.#timer = undefined;
    }
  }

  #deadlineOf({ control, startMs, inDoubtSinceMs }: PendingCall): number {
    const { timeoutMs = this.#source.timeoutMs } = control;
    const restarts = control.timeoutMs === undefined && this.#source.patient === true;
    const fromMs = restarts ? Math.max(startMs, inDoubtSinceMs ?? this.#progress.atMs) : startMs;
    return timeoutMs === 0 ? Infinity : fromMs + timeoutMs;
  }

  #sweep(): void {
    const nowMs = this.#clock.now();
    const count = this.#calls.progress();
    if (count !== this.#progress.count) this.#progress = { count, atMs: nowMs };
    if (nowMs < this.#earliestMs) return;
    this.#earliestMs = Infinity;
    const byTimeout = new Map<number, PendingCall[]>();
    for (const call of this.#calls.pending()) {
      const { timeoutMs = this.#source.timeoutMs } = call.control;
      if (this.#deadlineOf(call) > nowMs) this.add(call);
      else if (byTimeout.get(timeoutMs)?.push(call) === undefined) byTimeout.set(timeoutMs, [call]);
    }
    for (const [timeoutMs, calls] of byTimeout) this.#calls.expire(calls, timeoutMs);
  }
}
