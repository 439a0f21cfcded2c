import type { QueueEntry, QueueState, Rule } from './queue.js';

/** Admits only the first entry. */
export const alone: Rule = function* ({ entries }) {
  for (const entry of entries) {
    yield entry;
    return;
  }
};

/** Admits one writer, or all readers up to the next writer, so that neither side starves. */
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
 * Admits entries in order while permits last. A large request is not overtaken, or a steady flow of small ones would
 * starve it.
 */
export const permits: Rule = function* (state: QueueState): Generator<QueueEntry> {
  // `state.entries` can be iterated only once.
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
 * The effective limit: the stored one, or else the lowest of any entry. An entry with a different limit is refused, and
 * must not admit others before it is removed.
 */
export function limitOf({ entries, limit }: QueueState): number {
  if (limit !== undefined) return limit;
  let least = Infinity;
  for (const { ticket } of entries) least = Math.min(least, ticket.limit ?? 1);
  return least;
}
