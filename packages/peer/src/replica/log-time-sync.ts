import { encodeStamp } from '@coterie/kv/commands';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { NodeId, RaftNode } from '@coterie/raft';

/** An unanswered request is repeated after this many ticks, in case it was lost. */
const retryTicks = 20;

/**
 * Ticks to wait for the leader's timestamp. A leader that knows the time stamps at once. A member that has only the
 * time noted by its previous process waits longer, so that the others go first.
 */
const silentTicks = { sure: 5, noted: 10 } as const;
/** The most times that a leader with stale log time is asked to transfer leadership to this member. */
const transfersMax = 5;

/**
 * Keeps log time in sync on an idle cluster, at the cost of one entry per returning member.
 *
 * A member that was down knows log time only up to its newest timestamp. If it became the leader, the time since then
 * would be lost, so it asks the leader for a new timestamp. If such a member is elected anyway, a member that knows the
 * time takes over the leadership to write a timestamp.
 */
export class LogTimeSync {
  readonly #node: RaftNode;
  readonly #machine: Pick<MvccStateMachine, 'logTimeMs'>;
  #asking = false;
  /** The local log time when the timestamp was requested. */
  #askedMs: number | undefined;
  #ticks = 0;
  #aheadTicks = 0;
  /** Set while waiting to apply everything that the leader had committed. */
  #comparing = false;
  readonly #id: NodeId;

  constructor(node: RaftNode, id: NodeId, machine: Pick<MvccStateMachine, 'logTimeMs'>) {
    this.#node = node;
    this.#id = id;
    this.#machine = machine;
  }

  /** Called periodically on a follower. */
  tick(): void {
    const node = this.#node;
    if (node.leader !== 0 && node.logTimeAhead) this.#lead();
    else this.#aheadTicks = 0;
    if (!node.logTimeBehind || node.leader === 0 || this.#asking) return;
    if (this.#askedMs !== undefined && this.#machine.logTimeMs() > this.#askedMs) {
      this.#askedMs = undefined;
      node.logTimeSeen();
      return;
    }
    if (this.#askedMs !== undefined && ++this.#ticks < retryTicks) return;
    this.#ask();
  }

  #lead(): void {
    const node = this.#node;
    const ticks = node.logTimeSure ? silentTicks.sure : silentTicks.noted;
    if (this.#comparing || ++this.#aheadTicks % ticks !== 0) return;
    // After a partition, the leader's timestamp may be among the missed entries. Without this read, the member would
    // claim leadership after every partition, and lose it again on a bad link.
    this.#comparing = true;
    node.read({
      cancelled: false,
      settle: (error) => {
        this.#comparing = false;
        if (error !== undefined || node.leader === 0 || !node.logTimeAhead) return;
        node.claimLogTime();
        if (this.#aheadTicks / ticks > transfersMax || !node.transferLeadership(this.#id)) node.giveInLogTime();
      },
    });
  }

  /** Existing timestamps may be old. Only one that follows everything committed so far shows the current time. */
  #ask(): void {
    this.#asking = true;
    this.#ticks = 0;
    this.#node.read({
      cancelled: false,
      settle: (error) => {
        this.#asking = false;
        if (error !== undefined) return;
        this.#askedMs = this.#machine.logTimeMs();
        this.#node.submit([encodeStamp()]);
      },
    });
  }
}
