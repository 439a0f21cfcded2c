import type { Message } from '@coterie/raft';

/** An entry as elections compare it: by term, then by index (Raft §5.4.1). */
export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

/**
 * Extra election rules that do not depend on this member's disk.
 *
 * Raft keeps both rules by itself while no disk loses data. But if a voter's disk was rolled back, and the members that
 * could detect it have restarted, a majority may lack committed entries:
 *
 * - Every leader has all committed entries (Raft §5.4). A log that ends before an entry that any member knows to be
 *   committed must therefore not win an election.
 * - A member votes once per term (Raft §5.2). It may already have voted in any term that another member reached before
 *   this one restarted.
 *
 * If no data was lost, the first rule refuses only candidates that no majority would elect. The second costs at most
 * the election that was in progress during the start.
 */
export class VoteFloor {
  #term = 0;
  #committed: LogPosition = { term: 0, index: 0 };

  /** Records a term that existed before this member sent any message. */
  reached(term: number): void {
    this.#term = Math.max(this.#term, term);
  }

  /** @returns whether the floor rose */
  committed(entry: LogPosition): boolean {
    if (!isBefore(this.#committed, entry)) return false;
    this.#committed = entry;
    return true;
  }

  /** Whether a log that ends at `last` lacks committed entries. */
  isAbove(last: LogPosition): boolean {
    return isBefore(last, this.#committed);
  }

  /**
   * Whether an incoming message may be delivered. A pre-vote is exempt from the term rule: it promises nothing, and the
   * candidate needs it to reach a later term.
   */
  mayReceive(message: Message): boolean {
    return this.maySend(message) && (message.type !== 'vote' || message.term > this.#term);
  }

  /** Whether an outgoing message may be sent. */
  maySend(message: Message): boolean {
    if (message.type !== 'vote' && message.type !== 'preVote') return true;
    return !this.isAbove({ term: message.lastTerm, index: message.lastIndex });
  }
}

function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}
