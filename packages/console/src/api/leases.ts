import { HttpError } from '../http/http-error.js';
import type { KeyDetail } from '../protocol.js';
import type { Call } from './call.js';

/** A lease is read through the leader, and must not delay the rest of the view. */
const leaseMs = 500;

/** A lease, without its times if there is no leader or the user may not see them. */
export async function leaseOf({ engine, peer, user }: Call, id: number | undefined): Promise<KeyDetail['lease']> {
  if (!id) return undefined;
  if (peer.status().state !== 'ready') return { id };
  try {
    const { result: lease } = await engine.lease({ id }, { timeoutMs: leaseMs });
    if (lease === undefined) return { id };
    await user.charge(lease.keys.reduce((sum, key) => sum + key.length, 0));
    user.rights?.checkLease({ id, use: 'see' }, () => lease.keys);
    return { id, ttlMs: lease.ttlMs, remainingMs: lease.remainingMs };
  } catch (error) {
    if (error instanceof HttpError) throw error;
    return { id };
  }
}
