import type { Clock, CommittedEntry } from '@coterie/raft';
import type { Logger } from '@coterie/transport-ws';

/**
 * Warns once if the commands of one log entry take half an election timeout. They are applied without a break, so the
 * member sends no heartbeat meanwhile. The time affects nothing but the warning.
 */
export class ApplyTimer {
  #index = 0;
  #startMs = 0;
  #commandsLeft = 0;
  #hasWarned = false;

  constructor(
    private readonly clock: Pick<Clock, 'now'>,
    private readonly logger: Logger,
    private readonly electionTimeoutMs: number,
  ) {}

  /** Applies the next command of this entry. */
  run({ index, commands }: Pick<CommittedEntry, 'index' | 'commands'>, apply: () => void): void {
    if (index !== this.#index) {
      this.#index = index;
      this.#startMs = this.clock.now();
      this.#commandsLeft = commands.length;
    }
    apply();
    if (--this.#commandsLeft > 0 || this.#hasWarned) return;
    const tookMs = Math.round(this.clock.now() - this.#startMs);
    if (tookMs < this.electionTimeoutMs / 2) return;
    this.#hasWarned = true;
    const [what, remedy] =
      commands.length === 1
        ? ['one command', 'Raise electionTimeoutMs, and keep limits.entryCommands low, on every member']
        : [`${commands.length} commands`, 'Lower limits.entryCommands on every member'];
    const message = `apply blocked the event loop for ${tookMs} ms with ${what}, which can cause an election`;
    this.logger.warn({ warning: 'FAULT', remedy }, message);
  }
}
