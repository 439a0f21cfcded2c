import type { ScrubStep } from '@coterie/mvcc';
import type { Clock, Random } from '@coterie/raft';
import type { ScrubOptions } from '../options/peer-limits.js';

/** The share of a period spent on keys. The rest is spent on the history. */
const keysShare = 0.75;
/** The number of lengths from which that of the first round is drawn. */
const firstLengths = 1_000_000;

/** The dependencies of a {@link ScrubScheduler}. */
export interface ScrubHost {
  readonly clock: Clock;
  /** Without it, the first round takes a whole period. */
  readonly random: Random | undefined;
  scrub(): Promise<ScrubStep | undefined>;
  /** Whether the disk or the store is overloaded. Scrubbing then pauses. */
  busy(): boolean;
}

/**
 * Spreads a scrub evenly over its period. A small store needs an occasional read, and a large one is read at a steady
 * rate. One slice is read at a time, and none while the member is busy.
 *
 * A round cannot resume after a restart, because only a whole one shows a missing key. So the first round takes a
 * random part of the period. A member that restarts hourly completes it in one of 24 starts, so still about once a day.
 */
export class ScrubScheduler {
  readonly #host: ScrubHost;
  readonly #options: ScrubOptions;
  #roundMs: number;
  #partBeganMs: number;
  #part: ScrubStep['part'] = 'keys';
  #share = 0;
  #running = false;
  #closed = false;
  /** Completed rounds. */
  rounds = 0;

  constructor(host: ScrubHost, options: ScrubOptions) {
    this.#host = host;
    this.#options = options;
    this.#roundMs = options.periodMs * (1 - (host.random?.nextInt(firstLengths) ?? 0) / firstLengths);
    this.#partBeganMs = host.clock.now();
  }

  /** Does the work that is due. Called about once a second. */
  tick(): void {
    if (this.#running || this.#options.periodMs === 0 || !this.#due()) return;
    this.#running = true;
    void this.#work().finally(() => (this.#running = false));
  }

  close(): void {
    this.#closed = true;
  }

  #due(): boolean {
    const length = this.#roundMs * (this.#part === 'keys' ? keysShare : 1 - keysShare);
    return this.#share < (this.#host.clock.now() - this.#partBeganMs) / length;
  }

  async #work(): Promise<void> {
    try {
      for (let bytes = 0; bytes < this.#options.bytesPerSecond && this.#due();) {
        if (this.#closed || this.#host.busy()) return;
        const step = await this.#host.scrub();
        if (step === undefined) return;
        bytes += step.bytes;
        this.#take(step);
      }
    } catch {
      // Damage has already stopped the member. Other errors may be transient, so the slice is read again.
    }
  }

  #take({ part, done, left, roundEnded }: ScrubStep): void {
    if (roundEnded) {
      this.rounds++;
      // The next round begins when this one's time is over.
      this.#part = 'keys';
      this.#partBeganMs += this.#roundMs * (1 - keysShare);
      this.#roundMs = this.#options.periodMs;
      this.#partBeganMs = Math.max(this.#partBeganMs, this.#host.clock.now() - this.#options.periodMs);
      this.#share = 0;
      return;
    }
    this.#share = done / (done + left);
    if (part !== 'keys' || left > 0) return;
    this.#part = 'history';
    this.#partBeganMs += this.#roundMs * keysShare;
    this.#share = 0;
  }
}
