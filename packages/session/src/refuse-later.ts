import type { CoterieError } from '@coterie/errors';
import type { TurnScheduler } from '@coterie/raft';

/**
 * Rejects in the next event-loop iteration. Otherwise a caller that retries at once would starve the event loop, and
 * the condition that it waits for could never change.
 */
export function refuseLater(turns: TurnScheduler, refusal: CoterieError): Promise<never> {
  return new Promise((_, reject) => turns.defer(() => reject(refusal)));
}
