import { CoterieError, invalidWrite } from '@coterie/errors';
import type { AnyKv, CallOptions } from '@coterie/kv';
import { acquire } from '../kernel/acquire.js';
import { Call } from '../kernel/call.js';
import { ticketsOf, type Queue } from '../kernel/queue.js';
import { deadlock, CriticalSection } from '../kernel/critical-section.js';
import type { Sessions } from '../kernel/sessions.js';
import { placeIn } from '../kernel/unfenced.js';
import { HeldLock, type Lock } from './lock.js';

/** The most locks that one call acquires. */
const togetherMax = 32;

/**
 * Acquires several locks, all or none. It enters all queues in one revision, so two callers have the same order in
 * every queue and cannot deadlock.
 */
export async function acquireTogether<T extends AnyKv>(
  kv: T,
  sessions: Sessions,
  queues: readonly Queue[],
  opts: CallOptions | undefined,
): Promise<Lock<T>> {
  if (queues.length === 0) throw invalidWrite('names', 'must have at least one name');
  if (queues.length > togetherMax) {
    const message = `${queues.length} locks were requested together; ${togetherMax} are allowed`;
    throw new CoterieError('ERR_TOO_MANY_OPS', { message, limit: togetherMax, outcome: 'not-applied' });
  }
  const { store, namespace } = placeIn(kv);
  for (const { name, prefix } of queues)
    if (CriticalSection.of(store, namespace + prefix) !== undefined)
      throw deadlock(name, 'is already held by the caller: pass the held lock down');
  const name = queues.map((queue) => queue.name).join(', ');
  const ticket = { also: queues.map(({ prefix }) => prefix) };
  const call = new Call(opts, sessions.clock);
  return new HeldLock(kv, await acquire({ kv: ticketsOf(kv), sessions, name, queues, ticket }, call));
}
