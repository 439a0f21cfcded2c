import type { CoreStatus, Message, NodeId } from '@coterie/raft';

/**
 * What a member's disk is known to have held: in `term` its log reached `index`, and its vote was `vote` (0: unknown).
 */
export interface AckedState {
  readonly term: number;
  readonly index: number;
  readonly vote: NodeId;
}

/** Members that are remembered: far more than a cluster has. */
const membersMax = 64;

/**
 * What this process has seen of other members' disks. Only what was durable when it was said counts, so that a member
 * that was killed, or lost its power, never has less:
 *
 * - An acknowledgement in a leader's own term. It leaves after the sync, and whoever gave it never cuts its log below
 *   that entry in the same term: it matches the log of the only leader there is. What came late or from an earlier term
 *   never gets into a leader's `match` (see `step` of the core).
 * - A vote. It leaves after the sync, and stands for its whole term.
 * - What a member says itself of the part of its log that is synced.
 *
 * In a later term a newer leader may lawfully have cut the log, so nothing is concluded from its length then.
 */
export class AckTracker {
  readonly #seen = new Map<NodeId, AckedState>();

  /** A leader knows what the others hold. Called on every heartbeat, and before anybody is told. */
  observeProgress({ role, term, id, progress }: CoreStatus): void {
    if (role !== 'leader') return;
    for (const { id: member, match } of progress) if (member !== id && match > 0) this.note(member, term, match);
  }

  /** Votes for this member are not in any status. */
  observeVotes(messages: readonly Message[]): void {
    for (const message of messages)
      if (message.type === 'voteResponse' && !message.reject) this.note(message.from, message.term, 0, message.to);
  }

  note(member: NodeId, term: number, index: number, vote: NodeId = 0): void {
    const known = this.#seen.get(member);
    if (known !== undefined && term < known.term) return;
    // Ids are never given twice: the oldest is of a member that was replaced long ago.
    if (known === undefined && this.#seen.size >= membersMax) this.#seen.delete(this.#seen.keys().next().value!);
    const same = known?.term === term ? known : { index: 0, vote: 0 };
    this.#seen.set(member, { term, index: Math.max(index, same.index), vote: vote === 0 ? same.vote : vote });
  }

  of(member: NodeId): AckedState | undefined {
    return this.#seen.get(member);
  }
}

/** Whether a member that stands here has lost what its disk once held. */
export function isRolledBack(
  { term, vote, lastIndex }: Pick<CoreStatus, 'term' | 'vote' | 'lastIndex'>,
  known: AckedState,
): boolean {
  if (term !== known.term) return term < known.term;
  return lastIndex < known.index || (known.vote !== 0 && vote !== known.vote);
}
