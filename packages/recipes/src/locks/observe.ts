import type { EndlessOptions, Kv } from '@coterie/kv';
import { observing, type Observed } from '../kernel/observing.js';
import { QueueOrder } from '../kernel/queue-order.js';
import type { Queue, Ticket } from '../kernel/queue.js';
import type { RecipeClock } from '../kernel/system-clock.js';

/** A lock's holder and its number of waiters. */
export interface LockState {
  readonly holder?: { readonly token: number; readonly member: string };
  readonly waiters: number;
}

export function observeLock(lock: Observed<Ticket>, opts?: EndlessOptions): AsyncIterableIterator<LockState> {
  let reported: LockState | undefined;
  return observing(lock, opts, (entries) => {
    const [first] = entries.values();
    const holder = first && { token: first.createRevision, member: first.value.member };
    const state: LockState = holder === undefined ? { waiters: 0 } : { holder, waiters: entries.size - 1 };
    if (reported !== undefined && state.waiters === reported.waiters && state.holder?.token === reported.holder?.token)
      return undefined;
    reported = state;
    return state;
  });
}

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
    order ??= new QueueOrder(queue, stored);
    order.advance();
    const limit = stored.size === 0 ? ownLimit() : order.limit;
    const state = { limit, held: order.heldPermits, waiting: order.waiters.size };
    if (reported?.limit === state.limit && reported.held === state.held && reported.waiting === state.waiting)
      return undefined;
    reported = state;
    return state;
  });
}
