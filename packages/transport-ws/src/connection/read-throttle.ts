import { monotonicNow, setImmediate } from '@coterie/system';

/** The time budget for one connection's large messages per event-loop iteration. */
const shareMs = 2;
/** After a throttled iteration, the budget is at least this share of it, so that a busy member still keeps up. */
const turnShare = 1 / 4;
/** Smaller messages are normal traffic, and not worth reading the clock for. */
const largeBytes = 32 * 1024;

interface Reading {
  pause(): void;
  resume(): void;
}

/**
 * Keeps a busy connection from starving the application's event loop.
 *
 * libuv reads a socket up to 32 times in a row, 2 MiB (`uv__read`): tens of thousands of entries for a member that is
 * catching up. Data that is not read in this iteration waits in the kernel, and TCP applies backpressure.
 */
export class ReadThrottle {
  readonly #reading: Reading;
  readonly #now: () => number;
  /** The remaining budget of this iteration. Undefined before its first large message. */
  #leftMs: number | undefined;
  #turnBeganMs = 0;
  #messageBeganMs: number | undefined;
  /** Whether the budget ran out. It stays set until the first large message of a later iteration. */
  #usedUp = false;

  constructor(reading: Reading, now: () => number = monotonicNow) {
    this.#reading = reading;
    this.#now = now;
  }

  /** Call before a message is handled. */
  begin(bytes: number): void {
    if (bytes < largeBytes) return;
    const now = (this.#messageBeganMs = this.#now());
    if (this.#leftMs !== undefined) return;
    this.#leftMs = Math.max(shareMs, this.#usedUp ? (now - this.#turnBeganMs) * turnShare : 0);
    this.#turnBeganMs = now;
    this.#usedUp = false;
    setImmediate(() => this.#nextTurn());
  }

  /** Call after the message is handled. */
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
