import type { ConfState, NodeId } from '../core/messages.js';
import type { Clock } from '../ports/clock.js';

/** What log time would be now by one member's clocks, if it had not paused since that member's newest stamp. */
export interface Projection {
  readonly logTimeMs: number;
  /** That member's wall clock at the same moment. */
  readonly wallMs: number;
}

/**
 * The projections that members have sent in an election, and the log time that follows from them.
 *
 * The leader has every stamp, so its own projection is too late only if its clock is wrong. Another member may have
 * missed an earlier pause, which its projection then includes although newer TTLs began after it. So each member
 * vouches for the lesser of its projection and of the leader's, corrected by the difference of their wall clocks. The
 * result is the latest time for which a majority vouches. It is too late only if all its clocks are ahead.
 */
export class OutageReports {
  readonly #clock: Clock;
  /** Minus the local clock at their arrival, so that they keep running. A report that was delayed is too early. */
  readonly #offsets = new Map<NodeId, Projection>();

  constructor(clock: Clock) {
    this.#clock = clock;
  }

  /** @param projection undefined if the member has none */
  record(from: NodeId, projection: Projection | undefined): void {
    const now = this.#clock.now();
    if (projection === undefined) this.#offsets.delete(from);
    else this.#offsets.set(from, { logTimeMs: projection.logTimeMs - now, wallMs: projection.wallMs - now });
  }

  clear(): void {
    this.#offsets.clear();
  }

  /** The log time that has certainly been reached, or `-Infinity`. Record the leader's own projection first. */
  agreedMs(leader: NodeId, { voters, votersOutgoing }: ConfState): number {
    const own = this.#offsets.get(leader);
    if (own === undefined) return -Infinity;
    const vouchedBy = (id: NodeId): number => {
      const other = this.#offsets.get(id);
      return other === undefined ? -Infinity : Math.min(other.logTimeMs, own.logTimeMs + other.wallMs - own.wallMs);
    };
    const byMajorities = [voters, votersOutgoing]
      .filter((ids) => ids.length > 0)
      .map((ids) => Float64Array.from(ids, vouchedBy).sort()[(ids.length - 1) >> 1]!);
    return Math.floor(this.#clock.now() + Math.min(own.logTimeMs, ...byMajorities));
  }
}
