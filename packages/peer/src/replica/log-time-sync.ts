import { encodeStamp } from '@coterie/kv/commands';
import type { MvccStateMachine } from '@coterie/mvcc';
import type { NodeId, RaftNode } from '@coterie/raft';

/** Looks after which a request that brought nothing is made again: it may have been lost. */
const retryTicks = 20;

/**
 * Looks after which a leader has not said that it knows the time; the first stamp of one that does comes at once. A
 * member that has it from its last process leaves the others the time to ask first.
 */
const silentTicks = { sure: 5, noted: 10 } as const;
/** How often a leader that was away is asked to let this member lead. */
const transfersMax = 5;

/**
 * Keeps log time among the members while nobody writes, at the price of an entry for each that comes back.
 *
 * Has the leader stamp the log once for a member that was away. Until then it knows log time as of the newest stamp
 * that it finds, and if it led next, all that has passed since would be lost. Where one leads all the same, as its log
 * is as good as the others', a member that knows the time leads in its place for as long as it takes to stamp it.
 */
export class LogTimeSync {
  readonly #node: RaftNode;
  readonly #machine: Pick<MvccStateMachine, 'logTimeMs'>;
  #asking = false;
  /** Log time here when the stamp was asked for. */
  #askedMs: number | undefined;
  #ticks = 0;
  #aheadTicks = 0;
  /** Waits until all is applied that the leader had committed. */
  #comparing = false;
  readonly #id: NodeId;

  constructor(node: RaftNode, id: NodeId, machine: Pick<MvccStateMachine, 'logTimeMs'>) {
    this.#node = node;
    this.#id = id;
    this.#machine = machine;
  }

  /** Called now and then while another member leads. */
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
    // Where this member was cut off, the leader's stamp is on its way, among all that was missed. Whoever took that for
    // silence would get the lead back after every cut, and with a bad link lose it again.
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

  /** What the log has up to now may be old: a stamp tells the time only if it comes behind all of that. */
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
