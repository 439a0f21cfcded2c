import { onceAborted } from '@coterie/kv';
import type { RecipeClock } from '../../kernel/system-clock.js';

/** An instance has not answered in the time that a try has. */
export class TooLate extends Error {}

/**
 * Makes a try, for so long at the most.
 *
 * Its signal does not fire when the try went well: the body of a `fetch` is read after that.
 *
 * @param over fires when the caller has left
 * @throws TooLate, the reason of `over`, and what `fn` throws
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
  const timer = timeoutMs === Infinity ? undefined : clock.setInterval(() => ending.abort(new TooLate()), timeoutMs);
  try {
    return await Promise.race([ended, fn(signal)]);
  } catch (error) {
    // Whatever it left behind ends with it.
    ending.abort(error);
    throw error;
  } finally {
    if (timer !== undefined) clock.clearInterval(timer);
    unlisten();
  }
}
