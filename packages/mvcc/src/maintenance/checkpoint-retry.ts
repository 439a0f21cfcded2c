import { toPlainError } from '@coterie/errors';
import type { Logger } from '@coterie/kv';
import { describeShortage } from '@coterie/system';
import type { MvccStateMachine } from '../machine.js';

/** The longest backoff, in ticks: about half a minute. */
const backoffMax = 32;

/**
 * Retries a checkpoint that lacked space or file descriptors, with exponential backoff, while the store is open.
 *
 * Nothing is lost meanwhile, because the log has every change. Memory stays bounded: once it is full, writes fail with
 * ERR_NO_SPACE.
 */
export class CheckpointRetry {
  readonly #machine: Pick<MvccStateMachine, 'noSpace' | 'retryCheckpoint'>;
  readonly #logger: Logger;
  #backoff = 1;
  #ticks = 0;
  #logged: ReturnType<typeof describeShortage> | undefined;

  constructor(machine: Pick<MvccStateMachine, 'noSpace' | 'retryCheckpoint'>, logger: Logger) {
    this.#machine = machine;
    this.#logger = logger;
  }

  /** Called about once a second. */
  tick(): void {
    const { noSpace } = this.#machine;
    if (noSpace === undefined) {
      if (this.#logged) this.#logger.info({}, `${this.#logged.ended}: checkpoints resume`);
      this.#logged = undefined;
      this.#backoff = 1;
      this.#ticks = 0;
      return;
    }
    if (!this.#logged) {
      this.#logged = describeShortage(toPlainError(noSpace));
      const message = `${this.#logged.begun}: checkpoints cannot be written and the log keeps growing; retrying`;
      this.#logger.error({ warning: 'NO_SPACE', error: noSpace.message }, message);
    }
    if (++this.#ticks < this.#backoff) return;
    this.#ticks = 0;
    this.#backoff = Math.min(backoffMax, 2 * this.#backoff);
    this.#machine.retryCheckpoint();
  }
}
