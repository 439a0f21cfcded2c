import { resizedWindow, type Flight } from '@coterie/system';

/** The real time that a flight may take. Without blocks, `allowedFlightMs` is always stricter. */
const allowedMsMin = 2_000;
/** Even on a fast link, a flight takes two or three iterations of the event loop. A narrower window would not help. */
const allowedBlocks = 3.5;
/** A renewal that is due has two thirds of the default TTL left, which is about twice this. */
const allowedMsMax = 3_500;
/** A flight this late endangers leases. A slow link delivers in bursts, so the next quick flight proves nothing. */
const dangerMs = 4_400;
/** For how much time of writing after such a flight blocks get no allowance. */
const cautionMs = 60_000;
/** The slowest supported link, of 5 Mbit/s, carries this to two followers within `allowedMsMin`. */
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
  #blockMs = 0;
  #cautiousUntilMs = 0;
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
    this.#blockMs = this.#wasWriting ? elapsedMs : 0;
    this.#nowMs += this.#blockMs;
    this.#wasWriting = isWriting;
  }

  settled({ bytes, realStartMs: startMs, realAgeMs: ageMs }: SessionFlight): void {
    if (this.#nowMs - startMs > dangerMs) this.#cautiousUntilMs = this.#nowMs + cautionMs;
    const blocksMs = this.#nowMs < this.#cautiousUntilMs ? 0 : allowedBlocks * this.#blockMs;
    const allowedMs = Math.min(allowedMsMax, Math.max(allowedMsMin, blocksMs));
    this.#measuredBytes = resizedWindow(this.#measuredBytes, { bytes, startMs, ageMs }, this.#nowMs, allowedMs);
  }
}
