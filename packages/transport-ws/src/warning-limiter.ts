import { monotonicNow } from '@coterie/system';
import type { Logger } from './logger.js';

/** The maximum number of distinct warnings of one kind per `rememberedMs`. */
const linesMax = 16;
const rememberedMs = 600_000;

/**
 * Deduplicates and rate-limits warnings about incoming connections. Each kind has its own quota, so a flood of
 * unauthenticated clients cannot hide other warnings. Reaching a quota is logged.
 */
export class WarningLimiter {
  readonly #logger: Logger;
  readonly #kinds = new Map<string, Set<string>>();
  #sinceMs = monotonicNow();
  /** All warnings so far, including repeats. */
  count = 0;

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Logs a new warning at level `warn`. Repeats, and warnings beyond the quota, are logged at level `debug`.
   * @param kind one of a fixed set, never text from the remote end
   * @param line the deduplication key
   */
  warn(kind: string, line: string, fields: object, message: string): void {
    this.count++;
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
