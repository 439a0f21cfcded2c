import type { Logger } from '@coterie/kv';
import type { MvccStateMachine } from '../machine.js';

/** The longest backoff, in ticks: about half a minute. */
const backoffMax = 32;

/**
 * Retries a checkpoint that failed on a full disk, with exponential backoff, for as long as the store is open.
 *
 * Nothing is lost meanwhile, because the log has every change. Memory stays bounded: once it is full, writes fail with
 * ERR_NO_SPACE.
 */
export class CheckpointRetry {
  readonly #machine: Pick<MvccStateMachine, 'noSpace' | 'retryCheckpoint'>;
  readonly #logger: Logger;
  #backoff = 1;
  #ticks = 0;
  #logged = false;

  constructor(machine: Pick<MvccStateMachine, 'noSpace' | 'retryCheckpoint'>, logger: Logger) {
    this.#machine = machine;
    this.#logger = logger;
  }

  /** Called about once a second. */
  tick(): void {
    const { noSpace } = this.#machine;
    if (noSpace === undefined) {
      if (this.#logged) this.#logger.info({}, 'the disk has free space again: checkpoints resume');
      this.#logged = false;
      this.#backoff = 1;
      this.#ticks = 0;
      return;
    }
    if (!this.#logged) {
      const message = 'the disk is full: checkpoints cannot be written and the log keeps growing; retrying';
      this.#logger.error({ warning: 'NO_SPACE', error: noSpace.message }, message);
      this.#logged = true;
    }
    if (++this.#ticks < this.#backoff) return;
    this.#ticks = 0;
    this.#backoff = Math.min(backoffMax, 2 * this.#backoff);
    this.#machine.retryCheckpoint();
  }
}
