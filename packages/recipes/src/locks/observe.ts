import type { EndlessOptions } from '@coterie/kv';
import { observing, type Observed } from '../kernel/observing.js';
import type { Ticket } from '../kernel/queue.js';

/** A lock's holder and its number of waiters. */
export interface LockState {
  readonly holder?: { readonly token: number; readonly member: string };
  readonly waiters: number;
}

/** What becomes of a lock. */
export function observeLock(lock: Observed<Ticket>, opts?: EndlessOptions): AsyncIterableIterator<LockState> {
  let told: LockState | undefined;
  return observing(lock, opts, (entries) => {
    const tickets = [...entries.values()].map(({ createRevision, value }) => ({
      token: createRevision,
      member: value.member,
    }));
    const state = stateOf(tickets);
    if (told !== undefined && state.waiters === told.waiters && state.holder?.token === told.holder?.token)
      return undefined;
    told = state;
    return state;
  });
}

function stateOf(entries: readonly { readonly token: number; readonly member: string }[]): LockState {
  const holder = entries.reduce<(typeof entries)[number] | undefined>(
    (first, each) => (first === undefined || each.token < first.token ? each : first),
    undefined,
  );
  return holder === undefined ? { waiters: 0 } : { holder, waiters: entries.length - 1 };
}
