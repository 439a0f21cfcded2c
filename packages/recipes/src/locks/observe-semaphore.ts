import type { EndlessOptions, Kv } from '@coterie/kv';
import { observing } from '../kernel/observing.js';
import type { Queue, Ticket } from '../kernel/queue.js';
import { QueueOrder } from '../kernel/queue-order.js';
import type { RecipeClock } from '../kernel/system-clock.js';

/** A semaphore's current usage. */
export interface SemaphoreState {
  readonly limit: number;
  /** The number of permits held. It can temporarily exceed `limit` after the limit is lowered. */
  readonly held: number;
  /** The number of waiting callers. */
  readonly waiting: number;
}

/** @param ownLimit the limit to report while the store has none */
export function observeSemaphore(
  kv: Kv<string, Ticket>,
  queue: Queue,
  clock: RecipeClock,
  ownLimit: () => number,
  opts?: EndlessOptions,
): AsyncIterableIterator<SemaphoreState> {
  let order: QueueOrder | undefined;
  let reported: SemaphoreState | undefined;
  return observing({ kv, prefix: queue.prefix, clock }, opts, (stored) => {
    if (order?.state !== stored) order = new QueueOrder(queue, stored);
    order.advance();
    const limit = stored.size === 0 ? ownLimit() : order.limit;
    const state = { limit, held: order.heldPermits, waiting: order.waiters.size };
    if (reported?.limit === state.limit && reported.held === state.held && reported.waiting === state.waiting)
      return undefined;
    reported = state;
    return state;
  });
}
