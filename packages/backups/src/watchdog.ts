import { CoterieError, describeThrown } from '@coterie/errors';
import { onceAborted, systemClock } from '@coterie/kv';
import type { RecipeClock } from '@coterie/recipes';

/** How long a step may make no progress. It doubles after each stall, so that a very slow link succeeds in the end. */
const stallMsMin = 120_000;
const stallMsMax = 16 * stallMsMin;
const checksPerStall = 10;

/** What a step gets. It calls `progress` whenever bytes have moved. */
export interface Step {
  readonly signal: AbortSignal;
  readonly progress: () => void;
}

/** Ends steps that hang. There is no limit on the total time, which depends on the size of the data. */
export class Watchdog {
  readonly #clock: RecipeClock;
  #stallMs = stallMsMin;

  constructor(clock: RecipeClock = systemClock) {
    this.#clock = clock;
  }

  /**
   * Rejects at a stall or an abort, even if the step ignores its signal. The signal aborts at any failure.
   *
   * @throws CoterieError ERR_TIMEOUT, ERR_STORAGE; the reason of `outer`
   */
  async run<T>(what: string, outer: AbortSignal, step: (step: Step) => Promise<T>): Promise<T> {
    outer.throwIfAborted();
    const abort = new AbortController();
    const { signal } = abort;
    let quietChecks = 0;
    const timer = this.#clock.setInterval(() => {
      if (++quietChecks <= checksPerStall) return;
      const message = `${what} made no progress for ${this.#stallMs} ms`;
      abort.abort(new CoterieError('ERR_TIMEOUT', { message, reason: 'stalled' }));
      this.#stallMs = Math.min(stallMsMax, 2 * this.#stallMs);
    }, this.#stallMs / checksPerStall);
    const unlisten = onceAborted(outer, () => abort.abort(outer.reason));
    try {
      const aborted = new Promise<never>((_, reject) => onceAborted(signal, () => reject(signal.reason as Error)));
      return await Promise.race([aborted, (async () => step({ signal, progress: () => void (quietChecks = 0) }))()]);
    } catch (error) {
      abort.abort(error instanceof CoterieError ? error : storageFailure(what, error));
      throw signal.reason;
    } finally {
      this.#clock.clearInterval(timer);
      unlisten();
    }
  }
}

/** Has no `cause`, and no URL's password or query: the errors of HTTP clients carry tokens and signed requests. */
function storageFailure(what: string, error: unknown): CoterieError {
  // A refused connection to a name with several addresses has no message of its own.
  const reason = describeThrown(error instanceof AggregateError ? error.errors[0] : error, 0);
  const text = reason.replace(/:\/\/(?:\S*@)?([^\s?]*)\S*/g, '://$1');
  return new CoterieError('ERR_STORAGE', { message: `${what} failed: ${text}` });
}
