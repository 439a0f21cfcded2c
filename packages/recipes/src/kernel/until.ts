import { CoterieError } from '@coterie/errors';
import type { Kv, Range } from '@coterie/kv';
import { loggerOf } from './background.js';
import type { Call } from './call.js';
import { isForbidden } from './errors.js';
import { statesOf, type State } from './states.js';
import { forCalls, type RecipeClock } from './system-clock.js';

export type { Entries } from './states.js';

/** How a range is followed. */
export interface UntilOptions {
  /** Rejects to end the wait. */
  readonly lost?: Promise<never>;
  /** Default `'replica'`, for callers that can recognize a stale state. */
  readonly since?: 'now' | 'replica';
  /** Older states are skipped, so that a key which this revision wrote is missing only if it was deleted. */
  readonly minRevision?: number;
}

/**
 * Follows one or more ranges until `look` returns a result.
 *
 * @param look called with the state of each revision; returns undefined to keep waiting
 * @throws CoterieError ERR_TIMEOUT, ERR_ABORTED, ERR_CLOSED, ERR_PERMISSION, and what `look` throws
 */
export async function until<V, R extends object | boolean>(
  kv: Kv<string, V>,
  ranges: Range | Range[],
  look: (entries: State<V>) => R | undefined,
  call: Call,
  clock: RecipeClock,
  { lost, since, minRevision = 0 }: UntilOptions = {},
): Promise<R> {
  const over = new AbortController();
  const loop = { clock: forCalls(clock), signal: over.signal, logger: loggerOf(kv), isFatal: isForbidden };
  const find = async (): Promise<R> => {
    for await (const state of statesOf(kv, [ranges].flat(), { ...loop, since, what: 'a wait for other processes' })) {
      const found = state.revision < minRevision ? undefined : look(state);
      if (found !== undefined) return found;
    }
    throw new CoterieError('ERR_CLOSED', { message: 'the store is closed' });
  };
  try {
    return await call.wait(lost === undefined ? find() : Promise.race([lost, find()]));
  } finally {
    over.abort();
  }
}
