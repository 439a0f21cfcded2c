import { CoterieError } from '@coterie/errors';
import type { Kv } from '@coterie/kv';
import { loggerOf } from './background.js';
import type { Call } from './call.js';
import { isForbidden } from './errors.js';
import { onFailure, rejectLater } from './peer-failure.js';
import type { State } from './states.js';
import { forCalls, type RecipeClock } from './system-clock.js';
import type { Target } from './wait-group.js';
import { waitWatchesOf } from './wait-watches.js';

export type { Entries } from './states.js';

/** How a range is followed. */
export interface UntilOptions {
  /** Rejects to end the wait. */
  readonly lost?: Promise<never>;
  /** Default `'replica'`, for callers that can recognize a stale state. */
  readonly since?: 'now' | 'replica';
  /** Older states are skipped, so that a key which this revision wrote is missing only if it was deleted. */
  readonly minRevision?: number;
  /** For a call that has an effect: its outcome if the store fails or closes during the wait. */
  readonly outcome?: 'not-applied' | 'unknown';
}

/**
 * Follows keys or prefixes until `look` returns a result.
 *
 * @param look called with the state of each revision; returns undefined to keep waiting
 * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_PERMISSION, the error of a failed or removed peer, and
 *   what `look` throws
 */
export async function until<V, R extends object | boolean>(
  kv: Kv<string, V>,
  targets: Target | [Target, Target],
  look: (entries: State<V>) => R | undefined,
  call: Call,
  clock: RecipeClock,
  { lost, since, minRevision = 0, outcome }: UntilOptions = {},
): Promise<R> {
  const over = new AbortController();
  const what = 'a wait for other processes';
  const loop = { clock: forCalls(clock), logger: loggerOf(kv), isFatal: isForbidden, since, what };
  let found: R | undefined;
  const isOver = (state: State<V>): boolean => {
    if (state.revision >= minRevision) found = look(state);
    return found !== undefined;
  };
  let failure: CoterieError | undefined;
  const unlisten = onFailure(kv, (error) => {
    failure = error;
    over.abort();
  });
  const find = async (): Promise<R> => {
    await waitWatchesOf(kv).follow(kv, { targets: [targets].flat(), isOver }, loop, over.signal);
    if (found !== undefined) return found;
    const message = 'the store is closed';
    throw failure ?? new CoterieError('ERR_CLOSED', outcome === undefined ? { message } : { message, outcome });
  };
  try {
    return await call.wait(lost === undefined ? find() : Promise.race([lost, find()]));
  } catch (error) {
    // Outside the race, so that closing the peer in the meantime cannot hide the cause.
    if (failure !== undefined && error === failure) return await rejectLater(kv, failure, outcome);
    throw error;
  } finally {
    unlisten();
    over.abort();
  }
}
