import type { CoterieError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { Backoff } from '@coterie/system';
import { isPassing, storeIsClosed } from './errors.js';
import { warn } from './report.js';
import type { RecipeClock } from './system-clock.js';
import { sleep } from './waiting.js';

/** Work that is repeated after errors, until its signal aborts or its store closes. */
export interface Loop {
  readonly clock: RecipeClock;
  readonly signal: AbortSignal;
  readonly logger: Logger | undefined;
  /** For the log, such as "claiming jobs". */
  readonly what: string;
  readonly fields?: Readonly<Record<string, unknown>>;
  /** Whether an error ends the loop, which then throws it. Default: none does. */
  readonly isFatal?: (error: unknown) => boolean;
  /** Called with each error that is retried. */
  readonly onError?: (error: unknown) => void;
}

/** Passing errors are reported if they go on for this long. An election takes less. */
const passingMs = 10_000;
/** An attempt that ran for this long, as a watch does, had recovered from the errors before it. */
const recoveredMs = 60_000;

/** The failures of one loop since its last progress. */
export class Retries {
  readonly #loop: Loop;
  #failures: { backoff: Backoff; reported: Set<unknown>; firstMs: number; lastMs: number } | undefined;

  constructor(loop: Loop) {
    this.#loop = loop;
  }

  readonly progress = (): void => {
    this.#failures = undefined;
  };

  /**
   * Reports an error unless it may pass or was reported, and pauses.
   *
   * @param wake ends the pause
   * @returns false if the loop has ended
   * @throws a fatal error
   */
  async failed(error: unknown, wake = this.#loop.signal): Promise<boolean> {
    const { clock, signal, logger, what, fields, isFatal, onError } = this.#loop;
    if (signal.aborted || storeIsClosed(error)) return false;
    const nowMs = clock.now();
    if (this.#failures === undefined || nowMs - this.#failures.lastMs > recoveredMs)
      this.#failures = { backoff: new Backoff(), reported: new Set(), firstMs: nowMs, lastMs: nowMs };
    const { backoff, reported, firstMs } = Object.assign(this.#failures, { lastMs: nowMs });
    if (error !== again) {
      if (isFatal?.(error) === true) throw error;
      onError?.(error);
      const { code } = Object(error) as Partial<CoterieError>;
      if (!reported.has(code) && (!isPassing(error) || nowMs - firstMs >= passingMs)) {
        reported.add(code);
        warn(logger, { ...fields, code, error: String(error) }, `${what} failed, and is retried`);
      }
    }
    await sleep(backoff.next(), clock, wake);
    return !signal.aborted;
  }
}

/** The result of an attempt that is repeated after a pause, although it had no error. */
export const again: unique symbol = Symbol('again');

/**
 * Repeats an attempt until it returns. A long one calls `progress` whenever it has succeeded in something.
 *
 * @returns undefined if the signal aborted or the store closed
 */
export async function retry<T>(
  loop: Loop,
  attempt: (progress: () => void) => Promise<T | typeof again>,
): Promise<T | undefined> {
  const retries = new Retries(loop);
  for (let goesOn = !loop.signal.aborted; goesOn;) {
    let failure: unknown = again;
    try {
      const result = await attempt(retries.progress);
      if (result !== again) return result;
    } catch (error) {
      failure = error;
    }
    goesOn = await retries.failed(failure);
  }
  return undefined;
}

/** Runs a step again and again, and pauses only after an error. The step must wait until there is more to do. */
export async function repeat(loop: Loop, step: (progress: () => void) => Promise<unknown>): Promise<void> {
  await retry(loop, async (progress) => {
    while (!loop.signal.aborted) {
      await step(progress);
      progress();
    }
  });
}
