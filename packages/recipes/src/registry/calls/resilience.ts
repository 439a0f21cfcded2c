import { invalidWrite } from '@coterie/errors';

/** Retry, timeout, circuit breaker and concurrency settings of {@link Service.call}. */
export interface Resilience {
  /** Maximum number of attempts per call, including the first. Retries prefer another instance. */
  readonly attempts: number;
  /** Exponential backoff with jitter between attempts: the initial and the maximum pause, in ms. */
  readonly pauseMs: readonly [first: number, longest: number];
  /** An attempt that takes longer than this fails, in ms. */
  readonly attemptTimeoutMs: number;
  /**
   * The retry budget, which keeps retries from multiplying the load on a failing service. 0.1 allows one retry per ten
   * calls, and up to 100 are saved for bursts. Retries of requests that were never sent are free.
   */
  readonly retryShare: number;
  /**
   * The circuit breaker of each instance. While it is open, the instance is skipped. After `restMs`, one trial call is
   * admitted, and only its success closes the breaker.
   */
  readonly breaker: {
    /** The fraction of failed calls that opens the breaker, 0 to 1. */
    readonly failing: number;
    /** The sliding window in which calls are counted, in ms. */
    readonly windowMs: number;
    /** The breaker opens only if the window has at least this many calls per second on average. */
    readonly callsPerSecond: number;
    /** How long the breaker stays open before a trial call, in ms. */
    readonly restMs: number;
  };
  /** Maximum numbers of running and of queued calls. Further calls fail with `ERR_OVERLOADED`. */
  readonly concurrency: readonly [running: number, waiting: number];
}

/** @throws CoterieError ERR_INVALID_ARGUMENT */
export function checkResilience(value: unknown): asserts value is Resilience {
  if (typeof value !== 'object' || value === null)
    throw invalidWrite('resilience', 'must be a preset such as resilience.standard, or an object with the same fields');
  const { attempts, pauseMs, attemptTimeoutMs, retryShare, breaker, concurrency } = value as Partial<Resilience>;
  const { failing, windowMs, callsPerSecond, restMs } = breaker ?? ({} as Partial<Resilience['breaker']>);
  const isPair = (pair: unknown): pair is readonly [number, number] => Array.isArray(pair) && pair.length === 2;
  const isAtLeast = (least: number, number: unknown) => typeof number === 'number' && number >= least;
  const rules: Readonly<Record<string, boolean>> = {
    'attempts must be a positive integer or Infinity':
      isAtLeast(1, attempts) && (Number.isInteger(attempts) || attempts === Infinity),
    'pauseMs must be [first, longest] with 1 <= first <= longest':
      isPair(pauseMs) && isAtLeast(1, pauseMs[0]) && isAtLeast(pauseMs[0], pauseMs[1]),
    'attemptTimeoutMs must be a number of at least 1': isAtLeast(1, attemptTimeoutMs),
    'retryShare must be a non-negative number': isAtLeast(0, retryShare),
    'breaker.failing must be a number from 0 to 1': isAtLeast(0, failing) && failing! <= 1,
    'breaker.windowMs must be a number of at least 1': isAtLeast(1, windowMs),
    'breaker.callsPerSecond must be a non-negative number': isAtLeast(0, callsPerSecond),
    'breaker.restMs must be a non-negative number': isAtLeast(0, restMs),
    'concurrency must be [running, waiting] with running >= 1 and waiting >= 0':
      isPair(concurrency) && isAtLeast(1, concurrency[0]) && isAtLeast(0, concurrency[1]),
  };
  for (const [rule, holds] of Object.entries(rules))
    if (!holds) throw invalidWrite('resilience', `is invalid: ${rule}`);
}

const standard: Resilience = {
  attempts: 3,
  pauseMs: [25, 1_000],
  attemptTimeoutMs: 10_000,
  retryShare: 0.1,
  breaker: { failing: 0.5, windowMs: 10_000, callsPerSecond: 2, restMs: 5_000 },
  concurrency: [1_000, 10_000],
};

/** Presets. To customize one, copy it: `{ ...resilience.standard, attempts: 5 }`. */
export const resilience = {
  /** For interactive requests: 3 attempts of up to 10 s each. */
  standard,
  /** For background work, where a slow result is better than a failure: 8 attempts of up to 60 s each. */
  patient: { ...standard, attempts: 8, pauseMs: [100, 10_000], attemptTimeoutMs: 60_000, retryShare: 1 },
  /** One attempt, for callers that do their own retries. */
  once: { ...standard, attempts: 1 },
} as const satisfies Readonly<Record<string, Resilience>>;
