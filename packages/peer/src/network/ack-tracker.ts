import type { CoreStatus, Message, NodeId } from '@coterie/raft';

/**
 * What a member's disk is known to have held: in `term`, its log reached `index` and it voted for `vote` (0: unknown).
 */
export interface AckedState {
  readonly term: number;
  readonly index: number;
  readonly vote: NodeId;
}

/** The most members that are tracked. This is far above any cluster's size. */
const membersMax = 256;

/**
 * Tracks what other members have acknowledged to this process. Only durable state counts, so a member never has less
 * after a crash or a power loss:
 *
 * - An acknowledgement in the leader's own term. It is sent after the sync. The entry matches the only leader's log, so
 *   it is not truncated in that term. Late or stale responses never reach `match` (see the core's `step`).
 * - A vote. It is sent after the sync, and is valid for its whole term.
 * - A member's own report of the synced part of its log.
 *
 * A leader of a later term may legitimately truncate the log, so its length then proves nothing.
 */
export class AckTracker {
  readonly #seen = new Map<NodeId, AckedState>();

  /** Records the leader's match indexes. Called on every heartbeat, and before a report is sent. */
  observeProgress({ role, term, id, progress }: CoreStatus): void {
    if (role !== 'leader') return;
    for (const { id: member, match } of progress) if (member !== id && match > 0) this.note(member, term, match);
  }

  /** Records the votes for this member, which no status contains. */
  observeVotes(messages: readonly Message[]): void {
    for (const message of messages)
      if (message.type === 'voteResponse' && !message.reject) this.note(message.from, message.term, 0, message.to);
  }

  note(member: NodeId, term: number, index: number, vote: NodeId = 0): void {
    const known = this.#seen.get(member);
    if (known !== undefined && term < known.term) return;
    // Ids are never reused, so the oldest belongs to a member that was replaced long ago.
    if (known === undefined && this.#seen.size >= membersMax) this.#seen.delete(this.#seen.keys().next().value!);
    const same = known?.term === term ? known : { index: 0, vote: 0 };
    this.#seen.set(member, { term, index: Math.max(index, same.index), vote: vote === 0 ? same.vote : vote });
  }

  of(member: NodeId): AckedState | undefined {
    return this.#seen.get(member);
  }
}

/** Whether a member in this state has lost something that it acknowledged. */
export function isRolledBack(
  { term, vote, lastIndex }: Pick<CoreStatus, 'term' | 'vote' | 'lastIndex'>,
  known: AckedState,
): boolean {
  if (term !== known.term) return term < known.term;
  return lastIndex < known.index || (known.vote !== 0 && vote !== known.vote);
}
