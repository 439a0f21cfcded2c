import type { CoterieError } from '@coterie/errors';
import { onceAborted, type AnyKv } from '@coterie/kv';
import { withOutcome } from './errors.js';
import { nextTurn } from './pacing.js';
import { placeIn } from './unfenced.js';

// Loops retry every error until their store closes, also on a peer that can never answer again. They must, because a
// rejection there has no caller. So each call that waits for such a loop ends itself, with these functions.

/** The error of a peer that has failed or was removed, until it is closed. Other stores never have one. */
export function failureOf(kv: AnyKv): CoterieError | undefined {
  const { lifecycle } = placeIn(kv);
  return lifecycle?.closed === true ? undefined : (lifecycle?.failed?.reason as CoterieError | undefined);
}

/**
 * Rejects in a later event-loop iteration. A call that starts on a failed peer must end this way. Otherwise a loop that
 * logs the error and waits again would keep timers, I/O and signal handlers from ever running.
 *
 * @param outcome for a call that has an effect
 */
export async function rejectLater(kv: AnyKv, error: CoterieError, outcome?: 'not-applied' | 'unknown'): Promise<never> {
  await nextTurn(kv);
  throw outcome === undefined ? error : withOutcome(error, outcome);
}

/**
 * For a wait that the failure has woken. One that starts afterwards needs {@link rejectLater}.
 *
 * @throws CoterieError the error of a peer that has failed or was removed
 */
export function assertNoFailure(kv: AnyKv): void {
  const failure = failureOf(kv);
  if (failure !== undefined) throw failure;
}

/**
 * Calls `end` when the peer fails or is removed, and at once if that has happened. It needs no timer and no promise, so
 * the waits of a healthy peer keep their order.
 *
 * @returns a function that unsubscribes
 */
export function onFailure(kv: AnyKv, end: (failure: CoterieError) => void): () => void {
  const failed = placeIn(kv).lifecycle?.failed;
  if (failed?.aborted === false) return onceAborted(failed, () => end(failed.reason as CoterieError));
  const failure = failureOf(kv);
  if (failure !== undefined) end(failure);
  return () => undefined;
}

/**
 * Whether the store is a peer that the application has not closed. If it answers ERR_CLOSED, it is about to report a
 * failure.
 */
export function isOpenPeer(kv: AnyKv): boolean {
  const { lifecycle, closing } = placeIn(kv);
  return lifecycle?.failed !== undefined && closing?.aborted !== true;
}
