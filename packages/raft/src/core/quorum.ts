import type { Index } from './messages.js';

/** The state of an election or another quorum decision. */
export type VoteResult = 'won' | 'lost' | 'pending';

/**
 * The highest index that a majority has reached.
 *
 * Sorts the first `count` numbers in place. For a handful of voters, insertion sort beats a general sort and allocates
 * nothing. An empty voter set returns Infinity, so that it never holds back the other half of a joint configuration.
 *
 * @param matches each voter's match index, or 0 if unknown
 */
export function majorityIndex(matches: number[], count: number): Index {
  if (count === 0) return Number.POSITIVE_INFINITY;
  for (let i = 1; i < count; i++) {
    const value = matches[i] as number;
    let at = i;
    for (; at > 0 && (matches[at - 1] as number) > value; at--) matches[at] = matches[at - 1] as number;
    matches[at] = value;
  }
  return matches[count - (count >> 1) - 1] as number;
}

/** The result of a vote among `total` voters. An empty voter set always wins. */
export function majorityVote(granted: number, rejected: number, total: number): VoteResult {
  if (total === 0) return 'won';
  const quorum = (total >> 1) + 1;
  if (granted >= quorum) return 'won';
  return total - rejected < quorum ? 'lost' : 'pending';
}

/** A joint vote is won only if both halves grant it, and lost as soon as one rejects it (thesis §4.3). */
export function jointVote(incoming: VoteResult, outgoing: VoteResult): VoteResult {
  if (incoming === outgoing) return incoming;
  return incoming === 'lost' || outgoing === 'lost' ? 'lost' : 'pending';
}
