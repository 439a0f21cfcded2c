import type { Index, NodeId } from './messages.js';
import type { Random } from './ready.js';

/**
 * A new life of a process starts its contexts at a random multiple of this, so that answers to an earlier one do not
 * match.
 */
const contextSpan = 2 ** 32;
const contextLives = 2 ** 20;

/** Somebody who waits for a read index: ourselves (`to` 0) with a token, or a member with its context. */
interface Waiter {
  readonly to: NodeId;
  readonly token: number;
}

/**
 * Reads without the log (thesis §6.4), batched in rounds.
 *
 * A leader proves with one round of heartbeats that it still leads, for all reads that came before the round began. The
 * context of a round is a *position* that the leader makes, and that only grows: an answer to an earlier round can
 * never confirm a later read (the bug of etcd #20418 came from the reader's own token as context). A read never joins a
 * round that is already sent. Nothing is answered before an entry of the leader's own term is committed, because only
 * then is its commit index current (etcd #7331).
 */
export class ReadIndexState {
  /** Reads for the next round. */
  waiting: Waiter[] = [];
  /** Reads of the round in flight, and what its commit index was when it began. */
  inRound: Waiter[] = [];
  roundIndex: Index = 0;
  roundPosition = 0;
  /** The newest position given to heartbeats. */
  position = 0;

  /** Reads that this follower sent to its leader: context to token, in two generations to age them out. */
  forwarded = new Map<number, number>();
  forwardedBefore = new Map<number, number>();
  forwardedElapsed = 0;
  private nextContext: number;

  constructor(random: Random) {
    this.nextContext = random.nextInt(contextLives) * contextSpan;
  }

  get count(): number {
    return this.waiting.length + this.inRound.length + this.forwarded.size + this.forwardedBefore.size;
  }

  makeContext(): number {
    return this.nextContext++;
  }
}
