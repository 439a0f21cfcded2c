import type { StateHash } from '@coterie/mvcc';
import type { ConfState, NodeId } from '@coterie/raft';
import type { HashTriple } from '../network/control-message.js';

/** The result of comparing all reported hashes. */
export type HashVerdict =
  | { readonly kind: 'agree' }
  /** A majority of the voters holds another state at this index than this member does. */
  | { readonly kind: 'minority'; readonly index: number }
  /** Voters differ at this index, and no majority of them agrees. */
  | { readonly kind: 'split'; readonly index: number };

/** The most members whose reports are kept. This is far above any cluster's size. */
const membersMax = 64;

/**
 * Compares the state hashes of members at equal indexes.
 *
 * Each member decides for itself from all reports, so the leader is judged like any other member. A majority means a
 * majority of all voters, not of those that reported: two of five that agree prove nothing. A silent member (down,
 * lagging, just restarted, or restored from a snapshot) counts for neither side and raises
 * no alarm.
 */
export class HashComparison {
  readonly #self: NodeId;
  readonly #reports = new Map<NodeId, ReadonlyMap<number, string>>();

  constructor(self: NodeId) {
    this.#self = self;
  }

  /** Records a member's latest hashes, replacing its previous report. */
  report(member: NodeId, hashes: readonly HashTriple[]): void {
    if (!this.#reports.has(member) && this.#reports.size >= membersMax) return;
    this.#reports.set(member, new Map(hashes.map(([index, chain, content]) => [index, `${chain}/${content}`])));
  }

  /** @param own the hashes of this member, oldest first */
  verdict(own: readonly StateHash[], conf: ConfState): HashVerdict {
    const halves = [conf.voters, conf.votersOutgoing].filter((voters) => voters.length > 0);
    const allVoters = new Set([...conf.voters, ...conf.votersOutgoing]);
    for (const member of this.#reports.keys()) if (!allVoters.has(member)) this.#reports.delete(member);
    for (const { index, chain, content } of own.toReversed()) {
      const mine = `${chain}/${content}`;
      const hashOf = (member: NodeId): string | undefined =>
        member === this.#self ? mine : this.#reports.get(member)?.get(index);
      const agreed = halves.map((voters) => majorityOf(voters, hashOf));
      const [first] = agreed;
      if (first !== undefined && agreed.every((value) => value === first)) {
        if (first !== mine) return { kind: 'minority', index };
      } else if (new Set([...allVoters].flatMap((member) => hashOf(member) ?? [])).size > 1) {
        return { kind: 'split', index };
      }
    }
    return { kind: 'agree' };
  }
}

/** The value that more than half of the voters report. */
function majorityOf(voters: readonly NodeId[], hashOf: (member: NodeId) => string | undefined): string | undefined {
  const counts = new Map<string, number>();
  for (const voter of voters) {
    const value = hashOf(voter);
    if (value === undefined) continue;
    const count = (counts.get(value) ?? 0) + 1;
    if (count * 2 > voters.length) return value;
    counts.set(value, count);
  }
  return undefined;
}
