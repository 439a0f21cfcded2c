import { CoterieError, hasCode } from '@coterie/errors';
import type { PeerLifecycle } from '../lifecycle/peer-lifecycle.js';

/** The error of a read whose replica was discarded for a rebuild or a rejoin. */
export function discardedError(): CoterieError {
  const message = "the peer's state was rebuilt during the read, or is being rebuilt: start the read again";
  return new CoterieError('ERR_CORRUPT', { message, retryable: true });
}

/**
 * Replaces the ERR_CLOSED of a discarded replica with a retryable error. Callers take ERR_CLOSED as final: recipes end
 * their loops and waits, and a shared peer turns to its next host. So it stays if the peer has stopped for good.
 */
export function explainDiscarded(error: unknown, { stage, view }: Pick<PeerLifecycle, 'stage' | 'view'>): unknown {
  if (!hasCode(error, 'ERR_CLOSED') || stage.replica !== undefined) return error;
  // With no member to copy from, a rebuild fails at once.
  const isFinal = stage.name === 'stopped' || (stage.name === 'rebuilding' && view.directory.others.length === 0);
  return isFinal ? error : discardedError();
}
