import { CoterieError } from '@coterie/errors';
import type { Kv, Range } from '@coterie/kv';
import { Backoff } from '@coterie/system';
import type { Call } from './call.js';
import { isForbidden, storeIsClosed } from './errors.js';
import { statesOf, type Entries, type Since } from './states.js';
import { forCalls, type RecipeClock } from './system-clock.js';
import { sleep } from './waiting.js';

export type { Entries } from './states.js';

/** How a range is followed. */
export interface UntilOptions {
  /** Rejects to end the wait. */
  readonly lost?: Promise<never>;
  /** Default `'replica'`, for callers that can recognize a stale state. */
  readonly since?: Since;
  /** Older states are skipped, so that a key which this revision wrote is missing only if it was deleted. */
  readonly minRevision?: number;
}

/**
 * Follows a range until `look` returns a result.
 *
 * @param look called with the state of each revision; returns undefined to keep waiting
 * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_PERMISSION, and what `look` throws
 */
export async function until<V, R extends object | boolean>(
  kv: Kv<string, V>,
  range: Range,
  look: (entries: Entries<V>) => R | undefined,
  call: Call,
  clock: RecipeClock,
  { lost, since = 'replica', minRevision }: UntilOptions = {},
): Promise<R> {
  const over = new AbortController();
  const states = () => statesOf(kv, range, since, over.signal, minRevision);
  const found = follow(states, look, clock, over.signal);
  try {
    return await call.wait(lost === undefined ? found : Promise.race([lost, found]));
  } finally {
    over.abort();
  }
}

async function follow<V, R>(
  statesFrom: () => AsyncGenerator<Entries<V>, undefined>,
  look: (entries: Entries<V>) => R | undefined,
  clock: RecipeClock,
  signal: AbortSignal,
): Promise<R> {
  const backoff = new Backoff();
  for (;;) {
    const states = statesFrom();
    for (;;) {
      let next;
      try {
        next = await states.next();
      } catch (error) {
        if (signal.aborted || storeIsClosed(error) || isForbidden(error)) throw error;
        // Only the current state matters, so it is read again.
        await sleep(backoff.next(), forCalls(clock), signal);
        break;
      }
      // The states end by themselves only when the store closes, which does not satisfy the wait.
      if (next.done === true) throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
      const found = look(next.value);
      if (found !== undefined) {
        await states.return(undefined);
        return found;
      }
    }
  }
}
