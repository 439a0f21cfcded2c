import type { EndlessOptions, Entry } from '@coterie/kv';
import { observing, type Observed } from '../kernel/observing.js';
import type { Ticket } from '../kernel/queue.js';

/** An election's leader, as seen by observers. */
export interface Leader<D> {
  /** The name of the leader's peer. */
  readonly id: string;
  readonly token: number;
  /** The value that the leader published. */
  readonly value?: D;
}

/** Who leads; `null` when nobody does. */
export function observeLeader<D>(
  election: Observed<Ticket>,
  opts?: EndlessOptions,
): AsyncIterableIterator<Leader<D> | null> {
  /** The revision of what was said last; 0: that nobody leads. */
  let told: number | undefined;
  return observing(election, opts, (entries) => {
    const [first] = entries.values();
    // A leader that says the same again is told again: each word of it has a revision of its own.
    const revision = first?.modRevision ?? 0;
    if (revision === told) return undefined;
    told = revision;
    return first === undefined ? null : leaderOf<D>(first);
  });
}

function leaderOf<D>({ createRevision, value: { member, data } }: Entry<string, Ticket>): Leader<D> {
  const leader = { id: member, token: createRevision };
  return data === undefined ? leader : { ...leader, value: data as D };
}
