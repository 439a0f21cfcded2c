import type { Message } from '@coterie/raft';

/** An entry as elections compare it: by term, then by index (Raft §5.4.1). */
export interface LogPosition {
  readonly term: number;
  readonly index: number;
}

/**
 * Below this no vote is given or asked for, whatever the own disk remembers.
 *
 * Raft keeps both rules by itself as long as no disk forgets. With one that went back in time among the voters, and the
 * members that could tell restarted since, a majority may lack what is committed:
 *
 * - Every leader has what is committed (Raft §5.4). So a log that ends before an entry which any member knows as
 *   committed must not lead, whoever would vote for it.
 * - One vote a term (Raft §5.2). A term that somebody had reached before this member was started again may have had its
 *   vote.
 *
 * Where nothing was forgotten the first refuses only whom no majority would elect, and the second costs at most the
 * election that was under way during the start.
 */
export class VoteFloor {
  #term = 0;
  #committed: LogPosition = { term: 0, index: 0 };

  /** This term was there before this member said anything. */
  reached(term: number): void {
    this.#term = Math.max(this.#term, term);
  }

  /** @returns whether that is news */
  committed(entry: LogPosition): boolean {
    if (!isBefore(this.#committed, entry)) return false;
    this.#committed = entry;
    return true;
  }

  /** Whether a log that ends here lacks what is committed. */
  isAbove(last: LogPosition): boolean {
    return isBefore(last, this.#committed);
  }

  /**
   * Whether a request for a vote may be heard. A question before an election promises nothing, and the candidate has to
   * get to a later term by it.
   */
  mayReceive(message: Message): boolean {
    return this.maySend(message) && (message.type !== 'vote' || message.term > this.#term);
  }

  /** Whether a request for a vote may leave. */
  maySend(message: Message): boolean {
    if (message.type !== 'vote' && message.type !== 'preVote') return true;
    return !this.isAbove({ term: message.lastTerm, index: message.lastIndex });
  }
}

function isBefore(a: LogPosition, b: LogPosition): boolean {
  return a.term < b.term || (a.term === b.term && a.index < b.index);
}
