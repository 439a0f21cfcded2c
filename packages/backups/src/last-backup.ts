import type { BackupStatus } from '@coterie/peer/parts';
import type { RecipeClock } from '@coterie/recipes';
import { wallNow } from '@coterie/system';
import type { BackupPlan } from './options.js';

/** The time that a process with another clock gets to begin its own run. */
const headStartMs = 5_000;

/**
 * Decides when a backup is due although the last one may be dated in the future. It is due when the clock that took
 * the last one has reached its next scheduled time, which elapsed time shows without trusting either clock.
 *
 * If that clock was ahead and is gone, backups therefore resume after one interval. If this one is behind, each backup
 * of the other processes restarts the wait, and none is added.
 */
export class LastBackup {
  readonly #next: BackupPlan['next'];
  readonly #clock: RecipeClock;
  /** Before the first backup, this is the time at which the schedule started. */
  #lastMs = wallNow();
  #seenMs: number;

  constructor(next: BackupPlan['next'], clock: RecipeClock) {
    this.#next = next;
    this.#clock = clock;
    this.#seenMs = clock.now();
  }

  isOutdated({ lastMs = this.#lastMs }: BackupStatus): boolean {
    if (lastMs !== this.#lastMs) this.#seenMs = this.#clock.now();
    this.#lastMs = lastMs;
    const elapsedMs = this.#clock.now() - this.#seenMs;
    return (this.#next(lastMs) ?? Infinity) <= Math.max(wallNow(), lastMs + elapsedMs - headStartMs);
  }
}
