import { onceAborted } from '@coterie/kv';
import { forCalls, type RecipeClock } from '../../kernel/system-clock.js';

/** An attempt has timed out. */
export class AttemptTimeout extends Error {}

/**
 * Runs one attempt with a time limit.
 *
 * Its signal does not abort after a success, because the body of a `fetch` response is read later.
 *
 * @param over aborts when the caller stops waiting
 * @throws AttemptTimeout, the reason of `over`, or the error of `fn`
 */
export async function inTime<R>(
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
