import { backoffDelay } from '@coterie/system';
import { crc32c } from '@coterie/wal';

/** The first retries are immediate. Later ones wait this long, and then twice as long each time, up to the maximum. */
const freeRetries = 2;
const firstWaitMs = 400;
const waitMsMax = 2000;

/**
 * Spaces out repeated requests, each of which costs both ends a handshake. Without it, peers that are short of CPU time
 * out, retry at once, and take the CPU that their links need.
 */
export class RetryPace {
  readonly #name: string;
  #retries = 0;
  #notBeforeMs = -Infinity;

  /** @param name seeds the jitter, so that peers that start together do not retry together */
  constructor(name: string) {
    this.#name = name;
  }

  isDue(nowMs: number): boolean {
    return nowMs >= this.#notBeforeMs;
  }

  /** An attempt did not reach its goal. The wait is at least as long as the attempt took, so a slow peer gets more. */
  failed(begunMs: number, nowMs: number): void {
    const step = this.#retries++ - freeRetries;
    const ceilingMs = step < 0 ? 0 : backoffDelay(firstWaitMs, waitMsMax, step);
    const jitter = crc32c(Buffer.from(`${this.#name} ${this.#retries}`, 'utf8')) / 2 ** 32;
    this.#notBeforeMs = nowMs + Math.max(nowMs - begunMs, (ceilingMs * (1 + jitter)) / 2);
  }

  reset(): void {
    this.#retries = 0;
    this.#notBeforeMs = -Infinity;
  }
}
