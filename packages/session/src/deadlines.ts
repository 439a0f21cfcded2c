import { CoterieError, invariant } from '@coterie/errors';
import { onceAborted, type CallControl } from '@coterie/kv';
import type { Clock } from '@coterie/raft';

/** The precision of deadlines: a call may end this much late. */
const sweepMs = 10;

/**
 * A class, because V8 pretenures object literals: if most objects of a literal survive one young collection, as in a
 * burst of calls, it allocates all later ones in the old generation. There each keeps its call's closures and promises
 * alive until a full collection, which halves the rate of reads for the life of the process.
 */
class Waiting<T = never> {
  previous: Waiting | undefined;
  next: Waiting | undefined;
  deadlineMs = Infinity;
  settled = false;
  unlisten: (() => void) | undefined;
  giveUp: (() => void) | undefined;

  constructor(
    readonly what: string,
    readonly timeoutMs: number,
    readonly resolve: (value: T) => void,
    readonly reject: (error: Error) => void,
  ) {}
}

/**
 * Enforces the timeouts and abort signals of waiting calls. A timer per call would cost more than most calls, so one
 * timer serves all of them.
 */
export class Deadlines {
  readonly #clock: Clock;
  /** A linked list, oldest first. A Set's discarded tables would keep ended calls alive until a full collection. */
  #first: Waiting | undefined;
  #last: Waiting | undefined;
  #timer: unknown;
  #keepsTimer: boolean;
  /** No deadline is earlier than this. */
  #earliestMs = Infinity;
  #lastAbort: { readonly what: string; readonly error: CoterieError } | undefined;

  /**
   * @param keepsTimer the timer runs until a sweep finds no call, so that a loop of calls does not create one each. The
   *   owner must then call `close`. By default, it runs only while a call waits
   */
  constructor(clock: Clock, keepsTimer = false) {
    this.#clock = clock;
    this.#keepsTimer = keepsTimer;
  }

  /**
   * Runs `begin` and settles as it does, or rejects with ERR_TIMEOUT or ERR_ABORTED first.
   *
   * @param begin may return a cleanup function, which is called if the wait ends before `begin` settles it
   */
  run<T>(
    what: string,
    control: CallControl,
    defaultTimeoutMs: number,
    begin: (resolve: (value: T) => void, reject: (error: Error) => void) => (() => void) | undefined,
  ): Promise<T> {
    return new Promise<T>((resolve, reject) => {
      const { signal } = control;
      if (signal?.aborted === true) {
        reject(aborted(what, signal));
        return;
      }
      const timeoutMs = control.timeoutMs ?? defaultTimeoutMs;
      invariant(timeoutMs >= 0, 'a timeout is not negative, which would wait forever');
      const waiting = new Waiting(what, timeoutMs, resolve, reject);
      if (timeoutMs > 0) this.#add(waiting);
      if (signal !== undefined) waiting.unlisten = this.#endOnAbort(waiting, signal);
      waiting.giveUp = begin(
        (value) => {
          if (this.#finish(waiting)) waiting.resolve(value);
        },
        (error) => {
          if (this.#finish(waiting)) waiting.reject(error);
        },
      );
    });
  }

  /**
   * Polls until `holds` returns true.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED
   */
  until(
    what: string,
    control: CallControl,
    defaultTimeoutMs: number,
    pollMs: number,
    holds: () => boolean,
  ): Promise<undefined> {
    return this.run<undefined>(what, control, defaultTimeoutMs, (resolve) => {
      const timer = this.#clock.setInterval(() => {
        if (!holds()) return;
        this.#clock.clearInterval(timer);
        resolve(undefined);
      }, pollMs);
      return () => this.#clock.clearInterval(timer);
    });
  }

  /** Starts `work` and settles as it does, or rejects with ERR_TIMEOUT or ERR_ABORTED first. */
  race<T>(what: string, control: CallControl, defaultTimeoutMs: number, work: () => Promise<T>): Promise<T> {
    return this.run<T>(what, control, defaultTimeoutMs, (resolve, reject) => void work().then(resolve, reject));
  }

  /** Waits until `work` has settled, for at most `ms`. Never rejects. */
  within(work: Promise<unknown>, ms: number): Promise<unknown> {
    return this.race('the wait', {}, ms, () => work.catch((error: unknown) => error)).catch(() => undefined);
  }

  /** Waits for `ms`, which is positive, or until the signal fires. Never rejects. */
  async pause(ms: number, signal: AbortSignal | undefined): Promise<void> {
    await this.run<undefined>('a pause', { timeoutMs: ms, signal }, ms, () => undefined).catch(() => undefined);
  }

  /** Rejects every waiting call that has a timeout. */
  close(error: CoterieError): void {
    this.#keepsTimer = false;
    for (const waiting of this.#all()) this.#end(waiting, error);
    this.#stopIfIdle();
  }

  #endOnAbort(waiting: Waiting, signal: AbortSignal): () => void {
    return onceAborted(signal, () => this.#end(waiting, this.#aborted(waiting.what, signal)));
  }

  /** @returns false if it had settled already */
  #finish(waiting: Waiting): boolean {
    if (waiting.settled) return false;
    waiting.settled = true;
    if (waiting.timeoutMs > 0) this.#remove(waiting);
    waiting.unlisten?.();
    return true;
  }

  #end(waiting: Waiting, error: CoterieError): void {
    if (!this.#finish(waiting)) return;
    waiting.giveUp?.();
    waiting.reject(error);
  }

  /** A closed connection aborts thousands of calls for one reason. A stack trace for each would stall the loop. */
  #aborted(what: string, signal: AbortSignal): CoterieError {
    if (this.#lastAbort?.what !== what || this.#lastAbort.error.cause !== signal.reason)
      this.#lastAbort = { what, error: aborted(what, signal) };
    return this.#lastAbort.error;
  }

  #add(waiting: Waiting): void {
    waiting.deadlineMs = this.#clock.now() + waiting.timeoutMs;
    waiting.previous = this.#last;
    if (this.#last === undefined) this.#first = waiting;
    else this.#last.next = waiting;
    this.#last = waiting;
    this.#earliestMs = Math.min(this.#earliestMs, waiting.deadlineMs);
    this.#timer ??= this.#clock.setInterval(() => this.#sweep(), sweepMs);
  }

  #remove(waiting: Waiting): void {
    const { previous, next } = waiting;
    if (previous === undefined) this.#first = next;
    else previous.next = next;
    if (next === undefined) this.#last = previous;
    else next.previous = previous;
    waiting.previous = waiting.next = undefined;
    if (!this.#keepsTimer) this.#stopIfIdle();
  }

  #stopIfIdle(): void {
    if (this.#first !== undefined || this.#timer === undefined) return;
    this.#clock.clearInterval(this.#timer);
    this.#timer = undefined;
  }

  /** A copy, because ending a call may end or add others. */
  #all(): Waiting[] {
    const all: Waiting[] = [];
    for (let waiting = this.#first; waiting !== undefined; waiting = waiting.next) all.push(waiting);
    return all;
  }

  #sweep(): void {
    this.#stopIfIdle();
    const now = this.#clock.now();
    if (now < this.#earliestMs) return;
    this.#earliestMs = Infinity;
    for (const waiting of this.#all()) {
      if (waiting.deadlineMs <= now) this.#end(waiting, timedOut(waiting.what, waiting.timeoutMs));
      else this.#earliestMs = Math.min(this.#earliestMs, waiting.deadlineMs);
    }
  }
}

/** The options for the next step of a call that has already taken `spentMs`. It never gets 0, which means no limit. */
export function remaining(control: CallControl, defaultTimeoutMs: number, spentMs: number): CallControl {
  const timeoutMs = control.timeoutMs ?? defaultTimeoutMs;
  return { ...control, timeoutMs: timeoutMs === 0 ? 0 : Math.max(1, Math.round(timeoutMs - spentMs)) };
}

function timedOut(what: string, timeoutMs: number): CoterieError {
  return new CoterieError('ERR_TIMEOUT', { message: `${what} did not finish within ${Math.round(timeoutMs)} ms` });
}

function aborted(what: string, signal: AbortSignal): CoterieError {
  return new CoterieError('ERR_ABORTED', { message: `${what} was aborted`, cause: signal.reason });
}
