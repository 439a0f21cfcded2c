import type { EndlessOptions } from '@coterie/kv';
import { observing, type Observed } from '../kernel/observing.js';
import type { Ticket } from '../kernel/queue.js';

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
