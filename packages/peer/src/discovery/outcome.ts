import type { OutcomeVote, Proposal } from '../data-dir/bootstrap-record.js';
import type { Announcement } from './announcement.js';

/*
 * The founders of a proposal decide whether it is committed or withdrawn by single-decree Paxos (Lamport, "Paxos Made
 * Simple"). They exchange states instead of messages: entering a round is Paxos's promise, and the round's leader asks
 * for acceptance by accepting first. Round `r` is led by the founder at position `r % founders.length`.
 */

/** What the announcements prove about a proposal. An outcome never changes once it is known. */
export function outcomeOf(proposal: Proposal, known: readonly Announcement[]): 'committed' | 'withdrawn' | undefined {
  if (known.some((peer) => peer.memberOf === proposal.uid || peer.existing === proposal.uid)) return 'committed';
  const hasMovedOn = ({ incarnation, epoch, promise, memberOf }: Announcement): boolean =>
    memberOf === undefined &&
    promise?.uid !== proposal.uid &&
    proposal.founders.some((founder) => founder.incarnation === incarnation && founder.epoch < epoch);
  if (known.some(hasMovedOn)) return 'withdrawn';
  const accepted = votesOn(proposal, known).flatMap((vote) => vote.accepted ?? []);
  const chosen = accepted.find(({ round }) => isMajority(proposal, accepted.filter((a) => a.round === round).length));
  if (chosen === undefined) return undefined;
  return chosen.commit ? 'committed' : 'withdrawn';
}

/**
 * A founder's next vote, given the votes of the others. Returns `own` if there is nothing to do.
 *
 * @param place the founder's position in the proposal
 */
export function nextVote(
  proposal: Proposal,
  place: number,
  own: OutcomeVote,
  others: readonly Announcement[],
): OutcomeVote {
  const votes = votesOn(proposal, others);
  const round = Math.max(own.round, ...votes.map((vote) => vote.round));
  if (own.accepted?.round === round) return own;
  const offered = votes.find(({ accepted }) => accepted?.round === round)?.accepted;
  if (offered !== undefined) return { round, accepted: offered };
  if (round > own.round) return { ...own, round };
  if (round === 0 || round % proposal.founders.length !== place) return own;
  const entered = [own, ...votes.filter((vote) => vote.round === round)];
  if (!isMajority(proposal, entered.length)) return own;
  // An outcome that a majority accepted in an earlier round is the latest one in every majority.
  const [latest] = entered.flatMap((vote) => vote.accepted ?? []).sort((a, b) => b.round - a.round);
  return { round, accepted: { round, commit: latest?.commit ?? false } };
}

/** Starts the next round that the founder at `place` leads. */
export function nextRound({ founders }: Proposal, place: number, own: OutcomeVote): OutcomeVote {
  return { ...own, round: (Math.floor(own.round / founders.length) + 1) * founders.length + place };
}

function votesOn({ uid, founders }: Proposal, known: readonly Announcement[]): readonly OutcomeVote[] {
  return founders.flatMap(
    ({ incarnation }) =>
      known.find((peer) => peer.incarnation === incarnation && peer.promise?.uid === uid)?.vote ?? [],
  );
}

function isMajority({ founders }: Proposal, count: number): boolean {
  return count > founders.length / 2;
}
