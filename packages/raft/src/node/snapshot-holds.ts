import type { RaftCore } from '../core/core.js';
import type { Index, NodeId } from '../core/messages.js';
import type { Clock } from '../ports/clock.js';
import type { NodeParts } from './node-parts.js';
import { transferMsMax, type NodeOptions } from './options.js';

/** One attempt of a member to catch up: a snapshot, then the log that was written since. */
export interface CatchUp {
  readonly to: NodeId;
  /** The bytes of snapshot and log that the member has received. */
  readonly receivedBytes: number;
  /** When those last grew. Undefined while the snapshot is being made. */
  readonly advancedMs: number | undefined;
}

interface Hold extends CatchUp {
  receivedBytes: number;
  advancedMs: number | undefined;
  /** The member needs the log after this entry. 0 while the snapshot is being made. */
  reached: Index;
  /** The start of the transfer, and then its end. */
  sinceMs: number;
  sent: boolean;
  /** A recent commit index. A member that reaches it has caught up. */
  target: { readonly index: Index; readonly atMs: number };
}

type HoldOptions = Pick<NodeOptions, 'snapshotTransferMs' | 'heldLogBytes' | 'electionTimeoutMs'>;

/**
 * Retains the log for members that receive a snapshot, until each has caught up. The end of the transfer is not enough:
 * without the entries that were written meanwhile, the member would need the next snapshot, and so on forever
 * (hashicorp/raft 1.3.0, consul issue 9609).
 *
 * A hold advances with its member. It also ends when the transfer fails, the member is removed, this member stops
 * leading, or a limit is exceeded. `WriteThrottle` keeps a member that advances within the limit on bytes.
 */
export class SnapshotHolds {
  readonly #core: RaftCore;
  readonly #clock: Clock;
  readonly #options: HoldOptions;
  readonly #notices: NodeParts['notices'];
  readonly #holds = new Map<NodeId, Hold>();
  /** The size of the latest snapshot, which is also the estimate for one that is being made. */
  #snapshotBytes = 0;
  #checkpoint: Index = 0;

  constructor(core: RaftCore, clock: Clock, options: HoldOptions, notices: NodeParts['notices']) {
    this.#core = core;
    this.#clock = clock;
    this.#options = options;
    this.#notices = notices;
  }

  get all(): Iterable<CatchUp> {
    return this.#holds.values();
  }

  begun(to: NodeId): void {
    const nowMs = this.#clock.now();
    const target = { index: this.#core.commit, atMs: nowMs };
    this.#holds.set(to, {
      to,
      receivedBytes: 0,
      advancedMs: undefined,
      reached: 0,
      sinceMs: nowMs,
      sent: false,
      target,
    });
  }

  opened(to: NodeId, index: Index, bytes: number): void {
    this.#snapshotBytes = bytes;
    const hold = this.#holds.get(to);
    if (hold === undefined) return;
    hold.reached = index;
    hold.advancedMs = this.#clock.now();
  }

  /** The transport has read the snapshot up to `offset`. A part that it reads again is no progress. */
  read(to: NodeId, offset: number): void {
    const hold = this.#holds.get(to);
    if (hold === undefined || offset <= hold.receivedBytes) return;
    hold.receivedBytes = offset;
    hold.advancedMs = this.#clock.now();
  }

  ended(to: NodeId, ok: boolean): void {
    const hold = this.#holds.get(to);
    if (ok && hold !== undefined) {
      hold.sent = true;
      hold.sinceMs = hold.advancedMs = this.#clock.now();
    } else this.#holds.delete(to);
  }

  /** A member has not caught up before it is past this entry, because the next checkpoint releases the log up to it. */
  checkpointed(index: Index): void {
    this.#checkpoint = index;
  }

  /** Follows the members' progress, and forgets the holds that have ended. */
  sweep(): void {
    const core = this.#core;
    const { snapshotTransferMs, electionTimeoutMs } = this.#options;
    for (const [to, hold] of this.#holds) {
      const nowMs = this.#clock.now();
      // Undefined for a former member, and on a former leader, whose transfer may still be running.
      const match = core.matchOf(to);
      if (match === undefined || (hold.sent && match >= Math.max(hold.target.index, this.#checkpoint)))
        this.#holds.delete(to);
      else if (
        nowMs - hold.sinceMs >
        transferMsMax(snapshotTransferMs, Math.min(hold.receivedBytes, this.#snapshotBytes))
      )
        this.#abandon(to, 'timeLimit');
      else if (hold.advancedMs !== undefined && match > hold.reached) {
        hold.receivedBytes += core.bytesBetween(hold.reached, match);
        hold.reached = match;
        hold.advancedMs = nowMs;
      }
      // Under constant writes, every member is a round trip behind the newest commit.
      if (nowMs - hold.target.atMs >= electionTimeoutMs / 2) hold.target = { index: core.commit, atMs: nowMs };
    }
  }

  /** The most log that one hold retains. The snapshot's size counts, because a second one would cost as much. */
  get bytesMax(): number {
    return 2 * this.#options.heldLogBytes + this.#snapshotBytes;
  }

  /** How far the log may be released, `through` at most. Ends the holds that would retain too much before that. */
  limit(through: Index): Index {
    this.sweep();
    let limit = through;
    for (const { to, reached } of this.#holds.values()) {
      if (this.#core.bytesBetween(reached, through) > this.bytesMax) this.#abandon(to, 'logLimit');
      else limit = Math.min(limit, reached);
    }
    return limit;
  }

  #abandon(to: NodeId, action: 'logLimit' | 'timeLimit'): void {
    this.#holds.delete(to);
    this.#notices?.({ type: 'catchUp', action, peer: to });
  }
}
