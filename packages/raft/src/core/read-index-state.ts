import type { Index, NodeId } from './messages.js';
import type { Random } from './ready.js';

/**
 * After a restart, contexts begin at a random multiple of this, so that responses to the earlier process do not match.
 */
const contextSpan = 2 ** 32;
const contextSpanCount = 2 ** 20;

/** A pending read: a local one (`to` is 0) with its token, or a member's with its context. */
interface Waiter {
  readonly to: NodeId;
  readonly token: number;
}

interface ReadRound {
  readonly waiters: readonly Waiter[];
  /** The commit index when the round began. */
  readonly index: Index;
  readonly position: number;
}

/**
 * ReadIndex reads (thesis §6.4), batched in rounds.
 *
 * One round of heartbeats confirms leadership for all reads that arrived before it began. A round's context is an
 * increasing position chosen by the leader, so a response to an earlier round never confirms a later read (etcd #20418
 * came from using the reader's token as the context). A read never joins a round that was already sent. No read is
 * answered before an entry of the leader's term is committed, because only then is its commit index current (etcd
 * #7331).
 */
export class ReadIndexState {
  /** Reads for the next round. */
  waiting: Waiter[] = [];
  /** The rounds in flight, oldest first. */
  rounds: ReadRound[] = [];
  /** The newest position given to heartbeats. */
  position = 0;

  /** Reads that this follower sent to its leader: context to token, in two generations to age them out. */
  forwarded = new Map<number, number>();
  forwardedBefore = new Map<number, number>();
  forwardedElapsed = 0;
  private nextContext: number;

  constructor(random: Random) {
    this.nextContext = random.nextInt(contextSpanCount) * contextSpan;
  }

  get count(): number {
    const inRounds = this.rounds.reduce((sum, round) => sum + round.waiters.length, 0);
    return this.waiting.length + inRounds + this.forwarded.size + this.forwardedBefore.size;
  }

  makeContext(): number {
    return this.nextContext++;
  }
}
