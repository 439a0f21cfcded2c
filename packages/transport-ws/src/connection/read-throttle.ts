import { monotonicNow, setImmediate } from '@coterie/system';

/** How long the large messages of one connection are handled in a turn of the event loop. */
const shareMs = 2;
/** Or this part of the last turn, where that was cut short: a member has to keep up beside long turns too. */
const turnShare = 1 / 4;
/** Smaller messages are those of a cluster at ordinary work, and are not worth a look at the clock. */
const largeBytes = 32 * 1024;

interface Reading {
  pause(): void;
  resume(): void;
}

/**
 * Shares the event loop between a connection that has much to say and the application.
 *
 * libuv reads a socket up to 32 times in a row, 2 MiB (`uv__read`): tens of thousands of entries for a member that
 * catches up. What is not read in this turn waits in the kernel, and TCP holds the sender back.
 */
export class ReadThrottle {
  readonly #reading: Reading;
  readonly #now: () => number;
  /** Of this turn; undefined before its first large message. */
  #leftMs: number | undefined;
  #turnBeganMs = 0;
  #messageBeganMs: number | undefined;
  /** In this turn, or in the last one until the next large message. */
  #usedUp = false;

  constructor(reading: Reading, now: () => number = monotonicNow) {
    this.#reading = reading;
    this.#now = now;
  }

  /** A message of so many bytes has come. */
  begin(bytes: number): void {
    if (bytes < largeBytes) return;
    const now = (this.#messageBeganMs = this.#now());
    if (this.#leftMs !== undefined) return;
    this.#leftMs = Math.max(shareMs, this.#usedUp ? (now - this.#turnBeganMs) * turnShare : 0);
    this.#turnBeganMs = now;
    this.#usedUp = false;
    setImmediate(() => this.#nextTurn());
  }

  /** It was handled. */
  end(): void {
    if (this.#messageBeganMs === undefined || this.#leftMs === undefined) return;
    this.#leftMs -= this.#now() - this.#messageBeganMs;
    this.#messageBeganMs = undefined;
    if (this.#usedUp || this.#leftMs > 0) return;
    this.#usedUp = true;
    this.#reading.pause();
  }

  #nextTurn(): void {
    this.#leftMs = undefined;
    if (this.#usedUp) this.#reading.resume();
  }
}
