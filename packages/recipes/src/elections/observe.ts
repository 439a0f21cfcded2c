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

/** Yields the leader, or `null` if there is none. */
export function observeLeader<D>(
  election: Observed<Ticket>,
  opts?: EndlessOptions,
): AsyncIterableIterator<Leader<D> | null> {
  /** The revision of the last reported leader, or 0 for none. */
  let reported: number | undefined;
  return observing(election, opts, (entries) => {
    const [first] = entries.values();
    // Each `proclaim` has its own revision, so a repeated value is reported again.
    const revision = first?.modRevision ?? 0;
    if (revision === reported) return undefined;
    reported = revision;
    return first === undefined ? null : leaderOf<D>(first);
  });
}

function leaderOf<D>({ createRevision, value: { member, data } }: Entry<string, Ticket>): Leader<D> {
  const leader = { id: member, token: createRevision };
  return data === undefined ? leader : { ...leader, value: data as D };
}
