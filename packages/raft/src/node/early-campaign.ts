import type { Random } from '../core/ready.js';
import type { Clock } from '../ports/clock.js';

/** The shortest wait, in ms. The other members' links to the dead leader break at about the same time as ours. */
const waitMsMin = 5;
/** An election takes two consecutive syncs, which is hundreds of milliseconds on a busy disk. */
const electionHeartbeats = 4;

/**
 * Starts a campaign after a short random delay, so that two followers that notice a failure together rarely split the
 * vote. The one that campaigns first gets time to finish its election.
 */
export class EarlyCampaign {
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #spreadMs: number;
  readonly #campaign: () => void;
  readonly #electionMs: number;
  #timer: unknown;
  #notBeforeMs = -Infinity;

  /** @param heartbeatMs short compared to an election timeout, and long compared to a vote's latency */
  constructor(clock: Clock, random: Random, heartbeatMs: number, campaign: () => void) {
    this.#clock = clock;
    this.#random = random;
    this.#spreadMs = Math.max(1, Math.ceil(1.5 * heartbeatMs));
    this.#electionMs = electionHeartbeats * heartbeatMs;
    this.#campaign = campaign;
  }

  /**
   * Schedules a campaign, unless one is already scheduled.
   *
   * @param started whether this member has just started. Members that kept running then campaign first. They have
   *   counted log time since the last entry, which a quickly restarted leader would undo with its next entry
   */
  soon(started = false): void {
    const delayMs = Math.max(started ? this.#spreadMs : 0, Math.ceil(this.#notBeforeMs - this.#clock.now()));
    this.#timer ??= this.#clock.setInterval(
      () => {
        this.cancel();
        this.#campaign();
      },
      delayMs + waitMsMin + this.#random.nextInt(this.#spreadMs),
    );
  }

  /**
   * Postpones our campaign while another member campaigns. Ours would raise the term again and void its pending votes.
   */
  postpone(): void {
    this.#notBeforeMs = this.#clock.now() + this.#electionMs;
    if (this.#timer === undefined) return;
    this.cancel();
    this.soon();
  }

  cancel(): void {
    if (this.#timer === undefined) return;
    this.#clock.clearInterval(this.#timer);
    this.#timer = undefined;
  }
}
