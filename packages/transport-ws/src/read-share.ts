import { monotonicNow, setImmediate } from '@coterie/system';

/** How long one connection is read in a turn of the event loop, from its first large message on. */
const shareMs = 2;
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
export class ReadShare {
  readonly #reading: Reading;
  readonly #now: () => number;
  #beganMs: number | undefined;
  #paused = false;

  constructor(reading: Reading, now: () => number = monotonicNow) {
    this.#reading = reading;
    this.#now = now;
  }

  /** A message of so many bytes has come. */
  begin(bytes: number): void {
    if (bytes < largeBytes || this.#beganMs !== undefined) return;
    this.#beganMs = this.#now();
    setImmediate(() => this.#nextTurn());
  }

  /** It was handled. */
  end(): void {
    if (this.#beganMs === undefined || this.#paused || this.#now() - this.#beganMs < shareMs) return;
    this.#paused = true;
    this.#reading.pause();
  }

  #nextTurn(): void {
    this.#beganMs = undefined;
    if (!this.#paused) return;
    this.#paused = false;
    this.#reading.resume();
  }
}
