import type { QueueEntry, QueueState, Rule } from './queue.js';

/** The first one, alone. */
export const alone: Rule = function* ({ entries }) {
  for (const entry of entries) {
    yield entry;
    return;
  }
};

/** A writer alone, or all readers up to the next writer: neither side keeps the other waiting for ever. */
export const readersOrWriter: Rule = function* ({ entries }) {
  let first = true;
  for (const entry of entries) {
    const reads = entry.ticket.mode === 'read';
    if (reads || first) yield entry;
    if (!reads) return;
    first = false;
  }
};

/**
 * As many as have permits, in their order: a large request is not overtaken, or it would wait for ever where there are
 * always small ones.
 */
export const permits: Rule = function* (state: QueueState): Generator<QueueEntry> {
  // What it is given can be gone through once.
  const entries = state.limit === undefined ? [...state.entries] : state.entries;
  const most = limitOf({ ...state, entries });
  let taken = 0;
  for (const entry of entries) {
    taken += entry.ticket.permits ?? 1;
    if (taken > most) return;
    yield entry;
  }
};

/**
 * The limit in force: the one that was set, else the least that any entry brought along. All who are let in brought the
 * same one, and whoever brings another is refused; until its entry is gone it must not make room for anybody.
 */
export function limitOf({ entries, limit }: QueueState): number {
  if (limit !== undefined) return limit;
  let least = Infinity;
  for (const { ticket } of entries) least = Math.min(least, ticket.limit ?? 1);
  return least;
}
