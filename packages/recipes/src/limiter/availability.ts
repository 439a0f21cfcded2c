import { CoterieError, type ErrorCode } from '@coterie/errors';
import type { AnyKv } from '@coterie/kv';
import { failureOf } from '../kernel/peer-failure.js';
import { warn } from '../kernel/report.js';
import type { LimiterSettings } from './limiter-options.js';

/** Errors that need a fix by the application. `onUnavailable` would hide them. */
const lasting: ReadonlySet<ErrorCode> = new Set([
  'ERR_CLOSED',
  'ERR_DECODING',
  'ERR_INVALID_ARGUMENT',
  'ERR_PERMISSION',
  'ERR_TOO_LARGE',
  'ERR_UNAUTHENTICATED',
]);
/** The store answered, and takes of other keys may succeed. */
const full: ReadonlySet<ErrorCode> = new Set(['ERR_NO_SPACE', 'ERR_OVERLOADED']);
/** The shortest time between two probes, and between two warnings. */
const intervalMs = 250;
/** After this long without takes, a failed probe says nothing about the present. */
const memoryMs = 1_000;

/** A circuit breaker: during an outage, takes are answered at once instead of each waiting for its timeout. */
export class Availability {
  readonly #kv: AnyKv;
  readonly #settings: LimiterSettings;
  #failedAtMs = -Infinity;
  #warnedAtMs = -Infinity;
  #probing = false;

  constructor(kv: AnyKv, settings: LimiterSettings) {
    this.#kv = kv;
    this.#settings = settings;
  }

  /** The error that replaces a denial. A peer that has failed or was removed would otherwise deny for ever. */
  get finalError(): CoterieError | undefined {
    return this.#settings.onUnavailable === 'deny' ? failureOf(this.#kv) : undefined;
  }

  /** Whether to skip the cluster. Starts a probe when one is due. */
  isDown(nowMs: number): boolean {
    const sinceMs = nowMs - this.#failedAtMs;
    if (this.#probing || sinceMs > memoryMs) return this.#probing;
    if (sinceMs >= intervalMs) void this.#probe();
    return true;
  }

  /**
   * Records a failed call.
   *
   * @param isLate whether it has used up its time, as a write does behind a full queue
   * @returns whether `onUnavailable` applies to it
   */
  failed(error: unknown, isLate = false): boolean {
    if (!(error instanceof CoterieError) || lasting.has(error.code)) return false;
    const { clock, logger, name, onUnavailable } = this.#settings;
    if (isLate || !full.has(error.code)) this.#failedAtMs = clock.now();
    if (clock.now() - this.#warnedAtMs < memoryMs) return true;
    this.#warnedAtMs = clock.now();
    warn(
      logger,
      { limiter: name, onUnavailable, error: error.message },
      'the rate limiter cannot write to the cluster',
    );
    return true;
  }

  async #probe(): Promise<void> {
    this.#probing = true;
    this.#failedAtMs = -Infinity;
    try {
      await this.#kv.get(this.#settings.prefix, { timeoutMs: this.#settings.timeoutMs });
    } catch (error) {
      this.failed(error);
    }
    this.#probing = false;
  }
}
