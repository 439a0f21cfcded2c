import { resizedWindow, type Flight } from '@coterie/system';

/** The real time that a flight may take. Without blocks, `allowedFlightMs` is always stricter. */
const allowedMs = 2_000;
/** The slowest supported link, of 5 Mbit/s, carries this to two followers within `allowedMs`. */
const bytesMin = 512 * 1024;

/** A flight with its times on both clocks: without the blocks of the event loop, and with them. */
export interface SessionFlight extends Flight {
  readonly realStartMs: number;
  readonly realAgeMs: number;
}

/**
 * The bytes that a lease renewal can wait for. It follows the same rule as `WindowPacer`, but counts a blocked event
 * loop in full, because a lease expires in real time.
 */
export class RenewalWindow {
  #measuredBytes = 0;
  #nowMs = 0;
  #wasWriting = false;

  get limitBytes(): number {
    return Math.max(bytesMin, this.#measuredBytes);
  }

  get nowMs(): number {
    return this.#nowMs;
  }

  endSlowStart(): void {
    this.#measuredBytes = Infinity;
  }

  tick(elapsedMs: number, isWriting: boolean): void {
    // Ticks are rare between writes, so a long first one is no sign of a block.
    if (this.#wasWriting) this.#nowMs += elapsedMs;
    this.#wasWriting = isWriting;
  }

  settled({ bytes, realStartMs: startMs, realAgeMs: ageMs }: SessionFlight): void {
    this.#measuredBytes = resizedWindow(this.#measuredBytes, { bytes, startMs, ageMs }, this.#nowMs, allowedMs);
  }
}
