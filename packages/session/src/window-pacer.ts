/** The time in which the commands in flight should settle, beyond the fastest write. A renewal waits for them. */
const targetMs = 500;
/** This much may always be in flight. */
const bytesMin = 32 * 1024;
/** The window of a session that was idle. */
const startBytes = 128 * 1024;
/** Twice what a leader sends per round trip, and half of its queue, beyond which it drops commands. */
const limitBytesMax = 8 * 1024 * 1024;

interface Commands {
  readonly lowest: number;
  readonly next: number;
  readonly bytes: number;
}

/**
 * Limits the bytes in flight to what the cluster settles within `targetMs`. While it is slow, further writes thus wait
 * in the `WriteQueue`, where renewals go first. Once a write has a sequence, nothing of its session can pass it.
 *
 * A round measures how long the commands that are in flight at its start take to settle.
 *
 * A link or a disk may be slow, so the window starts at `startBytes`, also after `targetMs` without writes, and
 * grows only while it is used.
 */
export class WindowPacer {
  readonly #bytesMax: number;
  readonly #startBytes: number;
  #limitBytes: number;
  #afterLossBytes = limitBytesMax;
  #busyMs = 0;
  /** About the round trips and syncs of a write. Distance alone must not keep the window small. */
  #fastestMs = targetMs;
  /** The first command after a pause, which waits behind no other of this session. */
  #first = { sequence: Infinity, sinceMs: 0 };
  /** The start of the previous round. All commands of the current one were issued later. */
  #previousMs = -Infinity;
  #round: { readonly sinceMs: number; readonly next: number; readonly bytes: number } | undefined;

  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#startBytes = Math.min(startBytes, bytesMax);
    this.#limitBytes = this.#startBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  endSlowStart(): void {
    this.#limitBytes = this.#bytesMax;
  }

  /** Several sessions can fill the leader's queue together. As in TCP, each halves its window and widens it slowly. */
  lost(inFlightBytes: number): void {
    if (inFlightBytes < 2 * startBytes) return;
    this.#afterLossBytes = Math.min(this.#afterLossBytes, inFlightBytes / 2);
    this.#setLimit(this.#limitBytes);
  }

  isIdle(nowMs: number): boolean {
    return nowMs - this.#busyMs >= targetMs;
  }

  /** Call it periodically, also shortly after the last command has settled. */
  observe({ lowest, next, bytes }: Commands, nowMs: number): void {
    if (bytes > 0) this.#busyMs = nowMs;
    else if (this.isIdle(nowMs)) this.#limitBytes = this.#startBytes;
    const round = this.#round;
    if (lowest > this.#first.sequence) this.#fastestMs = Math.min(this.#fastestMs, nowMs - this.#first.sinceMs);
    if (bytes > 0 && !round?.bytes) this.#first = { sequence: lowest, sinceMs: nowMs };
    // If `next` has decreased, the round's commands were dropped or renumbered.
    if (round !== undefined && next >= round.next) {
      const allowedMs = targetMs + this.#fastestMs;
      const factor = allowedMs / (nowMs - round.sinceMs);
      // An overdue round counts before it ends, or the window would keep growing meanwhile.
      if (factor < 1 && round.bytes > bytesMin) this.#setLimit(round.bytes * factor);
      if (lowest < round.next) return;
      // A round begins before its wider window is filled, so the bytes at its end show whether that is used.
      const usedBytes = Math.max(round.bytes, bytes);
      const ceiling = Math.max(this.#startBytes, this.#limitBytes, Math.min(2 * usedBytes, round.bytes * factor));
      // `factor` overestimates if the commands were nearly done when the round began. This is a lower bound.
      const provenBytes = (round.bytes * allowedMs) / Math.max(1, nowMs - this.#previousMs);
      // After a pause, the round has measured the whole time of its commands, which may exceed the window.
      const measuredBytes = round.sinceMs === this.#first.sinceMs ? round.bytes : 0;
      const grownBytes = Math.max(this.#limitBytes, measuredBytes) * Math.min(2, factor);
      if (factor >= 1) this.#setLimit(Math.max(provenBytes, Math.min(ceiling, grownBytes)));
      this.#afterLossBytes = Math.min(limitBytesMax, this.#afterLossBytes + bytesMin);
      this.#previousMs = round.sinceMs;
    }
    this.#round = { sinceMs: nowMs, next, bytes };
  }

  #setLimit(bytes: number): void {
    this.#limitBytes = Math.min(this.#bytesMax, this.#afterLossBytes, Math.max(bytesMin, bytes));
  }
}
