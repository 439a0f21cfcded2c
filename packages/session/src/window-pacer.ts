/** The time in which the commands in flight should settle. A lease renewal waits for all of them. */
const targetMs = 500;
/** This much may always be in flight. */
const bytesMin = 256 * 1024;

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
 * A remote client's uplink may be slow, so its window starts at `bytesMin`, also after `targetMs` without writes, and
 * grows only while it is used.
 */
export class WindowPacer {
  readonly #bytesMax: number;
  readonly #startBytes: number;
  #limitBytes: number;
  #busyMs = 0;
  /** The start of the previous round. All commands of the current one were issued later. */
  #previousMs = -Infinity;
  #round: { readonly sinceMs: number; readonly next: number; readonly bytes: number } | undefined;

  /** @param bytesMax Infinity for a peer, which starts without a limit */
  constructor(bytesMax: number) {
    this.#bytesMax = bytesMax;
    this.#startBytes = bytesMax === Infinity ? Infinity : Math.min(bytesMin, bytesMax);
    this.#limitBytes = this.#startBytes;
  }

  get limitBytes(): number {
    return this.#limitBytes;
  }

  isIdle(nowMs: number): boolean {
    return nowMs - this.#busyMs >= targetMs;
  }

  /** Call it periodically, also shortly after the last command has settled. */
  observe({ lowest, next, bytes }: Commands, nowMs: number): void {
    if (bytes > 0) this.#busyMs = nowMs;
    else if (this.isIdle(nowMs)) this.#limitBytes = this.#startBytes;
    const round = this.#round;
    // If `next` has decreased, the round's commands were dropped or renumbered.
    if (round !== undefined && next >= round.next) {
      const factor = targetMs / (nowMs - round.sinceMs);
      // An overdue round counts before it ends, or the window would keep growing meanwhile.
      if (factor < 1 && round.bytes > bytesMin) this.#setLimit(round.bytes * factor);
      if (lowest < round.next) return;
      const ceiling = Math.max(this.#startBytes, this.#limitBytes, round.bytes * Math.min(2, factor));
      // `factor` overestimates if the commands were nearly done when the round began. This is a lower bound.
      const provenBytes = (round.bytes * targetMs) / Math.max(1, nowMs - this.#previousMs);
      if (factor >= 1) this.#setLimit(Math.max(provenBytes, Math.min(ceiling, this.#limitBytes * Math.min(2, factor))));
      this.#previousMs = round.sinceMs;
    }
    this.#round = { sinceMs: nowMs, next, bytes };
  }

  #setLimit(bytes: number): void {
    this.#limitBytes = Math.min(this.#bytesMax, Math.max(bytesMin, bytes));
  }
}
