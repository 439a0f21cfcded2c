import { AsyncResource } from 'node:async_hooks';
import { CoterieError, hasCode } from '@coterie/errors';
import { onceAborted, type CallOptions, type NamedMeters } from '@coterie/kv';
import { RetryBudget } from '@coterie/system';
import { Call } from '../../kernel/call.js';
import { afterUserCode } from '../../kernel/errors.js';
import { forCalls, type RecipeClock } from '../../kernel/system-clock.js';
import { sleep } from '../../kernel/waiting.js';
import type { Instance } from '../instance.js';
import type { Pick } from '../pick.js';
import { Breakers } from './breakers.js';
import { wasNotSent } from './not-sent.js';
import type { Resilience } from './resilience.js';

type Library = typeof import('cockatiel');

/** Options of {@link Service.call}. */
export interface CallServiceOptions<R> extends CallOptions {
  /**
   * Whether the request is safe to run twice. If true, it is retried after any error. If false, it is retried only when
   * it was certainly not sent: the connection to the instance's own address and port failed. Default: false.
   */
  idempotent?: boolean | undefined;
  /** Routing key for the balancer, as in {@link PickOptions.hashKey}. */
  hashKey?: string | undefined;
  /** Supplies the result when the call fails, and receives the error. Not used after the caller's `signal` aborts. */
  fallback?: ((error: unknown) => R | PromiseLike<R>) | undefined;
}

/** The second argument of the function passed to {@link Service.call}. */
export interface CallAttempt {
  /** Aborts when this attempt fails or times out, or the caller aborts. It does not abort after a success. */
  readonly signal: AbortSignal;
  /** The number of this attempt, starting at 1. */
  readonly attempt: number;
}

/** What a caller needs from its service. */
export interface Callable<M> {
  readonly name: string;
  readonly clock: RecipeClock;
  /** Changes when another process takes over the id; `undefined` if the id is not registered. */
  incarnationOf(id: string): number | undefined;
  /** Resolves when the instances have been loaded. */
  known(): Promise<void>;
  pick(opts: { hashKey?: string | undefined; exclude: readonly string[] }): Pick<M>;
}

/** The policies that come from cockatiel, which is loaded on the first call. */
interface Policies {
  readonly library: Library;
  readonly bulkhead: ReturnType<Library['bulkhead']>;
  readonly backoff: InstanceType<Library['ExponentialBackoff']>;
}

type Work<M, R> = (instance: Instance<M>, ctx: CallAttempt) => PromiseLike<R> | R;

/** One call, across its attempts. */
interface Attempts {
  readonly backoff: Policies['backoff'];
  readonly idempotent: boolean;
  readonly hashKey: string | undefined;
  /** The caller's own signal. */
  readonly signal: AbortSignal | undefined;
  /** Aborts when the call has timed out (`AttemptTimeout`) or was aborted (`CallAborted`). */
  readonly over: AbortSignal;
  /** The instances for which the function has run. */
  readonly tried: string[];
}

/** The caller stopped waiting. */
class CallAborted extends Error {}
/** An attempt has timed out. */
class AttemptTimeout extends Error {}

/** The initial and maximum retry budget. This many calls may be in flight to an instance when it dies. */
const budgetMax = 100;

let library: Promise<Library> | undefined;

/** Calls the instances of one service, with retries, circuit breakers and a concurrency limit. */
export class Caller<M> {
  readonly #service: Callable<M>;
  readonly #settings: Resilience;
  readonly #budget: RetryBudget;
  readonly breakers: Breakers;
  readonly #meters: NamedMeters | undefined;
  #policies: Policies | undefined;

  constructor(service: Callable<M>, settings: Resilience, meters?: NamedMeters) {
    this.#meters = meters;
    this.#service = service;
    this.#settings = settings;
    this.#budget = new RetryBudget(settings.retryShare, settings.retryShare > 0 ? budgetMax : 0);
    this.breakers = new Breakers(settings.breaker, {
      now: () => service.clock.now(),
      incarnationOf: (id) => service.incarnationOf(id),
    });
  }

  async call<R>(fn: Work<M, R>, { idempotent = false, hashKey, fallback, ...opts }: CallServiceOptions<R>): Promise<R> {
    const call = new Call(opts, this.#service.clock);
    const gone = new AbortController();
    const { name, clock } = this.#service;
    const tried: string[] = [];
    const startedMs = clock.now();
    const meter = this.#meters?.of(name);
    try {
      await call.wait(this.#service.known());
      const { bulkhead, backoff } = await this.#load();
      this.#budget.called();
      const attempts = { backoff, idempotent, hashKey, signal: opts.signal, over: gone.signal, tried };
      // The bulkhead starts a queued call from the call that just ended, in that call's AsyncLocalStorage context.
      const context = new AsyncResource('coterie.call');
      // The bulkhead gets no signal: after an aborted call it would not start the calls queued behind it.
      const result = await call.wait(bulkhead.execute(() => context.runInAsyncScope(() => this.#tryAll(fn, attempts))));
      meter?.record(true, clock.now() - startedMs);
      return result;
    } catch (error) {
      // A call that its caller has cancelled says nothing about the service.
      if (opts.signal?.aborted !== true) meter?.record(false, clock.now() - startedMs);
      // Ends the attempt that may still be running.
      gone.abort(hasCode(error, 'ERR_TIMEOUT') ? new AttemptTimeout() : new CallAborted());
      const named = tried.length > 0 ? afterUserCode(this.#named(error), idempotent) : this.#named(error);
      if (fallback === undefined || opts.signal?.aborted === true) throw named;
      return await fallback(named);
    }
  }

  /** Tries one instance after another until an attempt succeeds or must not be retried. */
  async #tryAll<R>(fn: Work<M, R>, attempts: Attempts): Promise<R> {
    const { over, idempotent, hashKey, backoff, tried } = attempts;
    const { clock } = this.#service;
    let pause = backoff.next();
    for (let attempt = 1; ; attempt++) {
      if (over.aborted) throw over.reason;
      let instance: Instance<M> | undefined;
      try {
        const picked = this.#pick(hashKey, tried);
        instance = picked.instance;
        if (!tried.includes(instance.id)) tried.push(instance.id);
        return await this.#try(picked, (signal) => fn(picked.instance, { signal, attempt }), attempts);
      } catch (error) {
        if (attempt >= this.#settings.attempts || over.aborted) throw error;
        const notSent = instance !== undefined && (await wasNotSent(error, instance, clock));
        // An error of `fn` describes only its last step. The request may have been sent before that.
        const isRepeatable = (idempotent || instance === undefined) && mayTryAgain(error, idempotent);
        if (!notSent && (!isRepeatable || !this.#budget.retry())) throw error;
      }
      // The jitter multiplies the first pause, which gives NaN for 0 * Infinity.
      await sleep(Number.isNaN(pause.duration) ? Infinity : pause.duration, forCalls(clock), over);
      pause = pause.next(undefined);
    }
  }

  /** Makes one attempt, and reports its outcome to the breaker and the balancer. */
  async #try<R>(
    picked: Pick<M>,
    fn: (signal: AbortSignal) => PromiseLike<R> | R,
    { over, signal }: Attempts,
  ): Promise<R> {
    const endAttempt = this.breakers.begin(picked.instance.id);
    let ok = false;
    try {
      const result = await inTime(fn, this.#settings.attemptTimeoutMs, this.#service.clock, over);
      ok = true;
      return result;
    } finally {
      // `fn` may react to the caller's signal before `over` aborts, by rejecting or by returning early.
      const aborted = over.aborted ? over.reason instanceof CallAborted : signal?.aborted === true;
      endAttempt(aborted ? undefined : ok);
      if (aborted) picked[Symbol.dispose]();
      else picked.done({ ok });
    }
  }

  async #load(): Promise<Policies> {
    if (this.#policies !== undefined) return this.#policies;
    const loaded = await (library ??= import('cockatiel'));
    const { pauseMs, concurrency } = this.#settings;
    return (this.#policies ??= {
      library: loaded,
      bulkhead: loaded.bulkhead(...concurrency),
      backoff: new loaded.ExponentialBackoff({ initialDelay: pauseMs[0], maxDelay: pauseMs[1] }),
    });
  }

  /** Prefers an instance that this call has not tried yet. */
  #pick(hashKey: string | undefined, tried: readonly string[]): Pick<M> {
    const blocked = this.breakers.blocked();
    try {
      return this.#service.pick({ hashKey, exclude: tried.length === 0 ? blocked : [...blocked, ...tried] });
    } catch (error) {
      if (tried.length === 0 || !hasCode(error, 'ERR_NO_INSTANCE')) throw error;
      return this.#service.pick({ hashKey, exclude: blocked });
    }
  }

  /** Translates internal errors into documented codes. */
  #named(error: unknown): unknown {
    if (!(error instanceof Error) || this.#policies === undefined) return error;
    const { name } = this.#service;
    const { concurrency, attemptTimeoutMs } = this.#settings;
    if (error instanceof this.#policies.library.BulkheadRejectedError) {
      const limit = `${concurrency[0]} running and ${concurrency[1]} queued calls`;
      const message = `service '${name}' has reached its limit of ${limit} (resilience.concurrency)`;
      return new CoterieError('ERR_OVERLOADED', { message, outcome: 'not-applied', cause: error });
    }
    if (error instanceof AttemptTimeout) {
      const message = `service '${name}' did not respond within ${attemptTimeoutMs} ms (resilience.attemptTimeoutMs)`;
      return new CoterieError('ERR_TIMEOUT', { message, outcome: 'unknown', cause: error });
    }
    return error;
  }
}

function mayTryAgain(error: unknown, idempotent: boolean): boolean {
  if (!(error instanceof CoterieError)) return idempotent;
  return error.outcome === 'unknown' ? idempotent : error.retryable && (idempotent || error.outcome === 'not-applied');
}

/**
 * Runs one attempt with a time limit.
 *
 * Its signal does not abort after a success, because the body of a `fetch` response is read later.
 *
 * @param over aborts when the caller stops waiting
 * @throws AttemptTimeout, the reason of `over`, or the error of `fn`
 */
async function inTime<R>(
  fn: (signal: AbortSignal) => PromiseLike<R> | R,
  timeoutMs: number,
  clock: RecipeClock,
  over: AbortSignal,
): Promise<R> {
  const ending = new AbortController();
  const { signal } = ending;
  const ended = new Promise<never>((_resolve, reject) => onceAborted(signal, () => reject(signal.reason as Error)));
  ended.catch(() => undefined);
  const unlisten = onceAborted(over, () => ending.abort(over.reason));
  const timer =
    timeoutMs === Infinity
      ? undefined
      : forCalls(clock).setInterval(() => ending.abort(new AttemptTimeout()), timeoutMs);
  try {
    return await Promise.race([ended, fn(signal)]);
  } catch (error) {
    // Cancels whatever the attempt left running.
    ending.abort(error);
    throw error;
  } finally {
    if (timer !== undefined) clock.clearInterval(timer);
    unlisten();
  }
}
