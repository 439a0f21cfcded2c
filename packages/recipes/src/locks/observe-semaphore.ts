import type { EndlessOptions, Kv } from '@coterie/kv';
import { observing } from '../kernel/observing.js';
import { queueStateOf, type Queue, type Ticket } from '../kernel/queue.js';
import { limitOf } from '../kernel/rules.js';
import type { RecipeClock } from '../kernel/system-clock.js';

/** A semaphore's current usage. */
export interface SemaphoreState {
  readonly limit: number;
  /** The number of permits held. It can temporarily exceed `limit` after the limit is lowered. */
  readonly held: number;
  /** The number of waiting callers. */
  readonly waiting: number;
}

/**
 * What becomes of a semaphore.
 *
 * @param ownLimit while nobody else has said one
 */
export function observeSemaphore(
  kv: Kv<string, Ticket>,
  queue: Queue,
  clock: RecipeClock,
  ownLimit: () => number,
  opts?: EndlessOptions,
): AsyncIterableIterator<SemaphoreState> {
  /** Whoever was let in stays so, also under a lower limit. */
  const holders = new Set<string>();
  let told: SemaphoreState | undefined;
  return observing({ kv, prefix: queue.prefix, clock }, opts, (stored) => {
    const { entries, limit } = queueStateOf(queue, stored.values());
    for (const { key } of queue.rule({ entries, limit })) holders.add(key);
    for (const key of holders) if (!stored.has(key)) holders.delete(key);
    const state = {
      limit: entries.length === 0 ? (limit ?? ownLimit()) : limitOf({ entries, limit }),
      held: [...holders].reduce((sum, key) => sum + (stored.get(key)!.value.permits ?? 1), 0),
      waiting: entries.length - holders.size,
    };
    if (told?.limit === state.limit && told.held === state.held && told.waiting === state.waiting) return undefined;
    told = state;
    return state;
  });
}
