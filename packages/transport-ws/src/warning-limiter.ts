import { monotonicNow } from '@coterie/system';
import type { Logger } from './logger.js';

/** Different lines of one kind that are worth a warning in so long a time. */
const linesMax = 16;
const rememberedMs = 600_000;

/**
 * Warnings about callers, each once. Strangers may knock as often and under as many names as they like: they fill the
 * room of their own kind of mistake alone, and the log says that it is full.
 */
export class WarningLimiter {
  readonly #logger: Logger;
  readonly #kinds = new Map<string, Set<string>>();
  #sinceMs = monotonicNow();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Loud the first time, and never again for whom there is no room.
   * @param kind one of a few, never a text of the caller's own
   * @param line what makes it a new one
   */
  warn(kind: string, line: string, fields: object, message: string): void {
    if (monotonicNow() - this.#sinceMs > rememberedMs) {
      this.#kinds.clear();
      this.#sinceMs = monotonicNow();
    }
    const lines = this.#kinds.get(kind) ?? new Set();
    this.#kinds.set(kind, lines);
    const level = lines.has(line) || lines.size >= linesMax ? 'debug' : 'warn';
    if (level === 'warn') lines.add(line);
    this.#logger[level](fields, message);
    if (level === 'warn' && lines.size === linesMax)
      this.#logger.warn(
        { kind, minutes: rememberedMs / 60_000 },
        'further refusals of this kind are not logged for a while',
      );
  }
}
