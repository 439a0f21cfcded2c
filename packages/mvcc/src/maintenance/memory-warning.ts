import type { Logger } from '@coterie/kv';
import type { MemorySizes } from '@coterie/store';

/** The fixed term of the formula in `docs/operations/sizing.md`. */
const runtimeBytes = 160 * 2 ** 20;
/** Keys that take a smaller share of the container are not the cause of a shortage. */
const shareMin = 1 / 32;
/** The warning is repeated after growth by this factor, or after shrinking by it and growing again. */
const repeatFactor = 1.25;

/**
 * Warns when keys with a TTL take a third of the memory that the container has left, because a snapshot doubles them. A
 * member cannot refuse them: apply must give the same result on members with other containers.
 */
export class MemoryWarning {
  readonly #logger: Logger;
  readonly #limitBytes: number;
  readonly #firstBytes: number;
  #nextBytes: number;

  constructor({ memoryBytes, limitBytes }: MemorySizes, logger: Logger) {
    this.#logger = logger;
    this.#limitBytes = limitBytes;
    this.#firstBytes = Math.max((limitBytes - runtimeBytes - memoryBytes) / 3, limitBytes * shareMin);
    this.#nextBytes = this.#firstBytes;
  }

  check(bytes = 0): void {
    if (bytes < this.#firstBytes / repeatFactor) this.#nextBytes = this.#firstBytes;
    if (bytes < this.#nextBytes) return;
    this.#nextBytes = bytes * repeatFactor;
    const error = `they need ${Math.ceil(bytes / 2 ** 20)} MiB of ${Math.ceil(this.#limitBytes / 2 ** 20)}`;
    this.#logger.warn({ warning: 'MEMORY', error }, 'keys with a TTL may soon exhaust the memory');
  }
}
