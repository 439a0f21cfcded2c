import { heapLimitBytes, setImmediate } from '@coterie/system';

/** The work per event-loop iteration: each KiB of a frame counts as one step. */
const stepsPerTurn = 1_024;
/** Fewer steps are carried over to the next iteration, so that a single call does not pay for a timer. */
const stepsCarried = 64;
/** Starting a call takes up to 0.1 ms while its code is not optimized yet. */
export const messageSteps = 4;
/** The bytes of large responses after which no further read starts in the same iteration. */
const bytesPerTurn = 4 << 20;

/** The sum of the amounts of several connections. */
class Tally {
  total = 0;
  readonly #amounts = new Map<object, number>();

  /** The connection that has had an amount for the longest time. */
  get oldest(): object | undefined {
    return this.#amounts.keys().next().value;
  }

  set(owner: object, amount: number): void {
    this.total += amount - (this.#amounts.get(owner) ?? 0);
    if (amount === 0) this.#amounts.delete(owner);
    else this.#amounts.set(owner, amount);
  }
}

/** What all connections of one account may take of a member's memory and event loop. */
export class ClientShare {
  /** Beyond this many bytes of unhandled frames, only the connection with the oldest one is read. */
  readonly #receivedMax = heapLimitBytes() / 8;
  /** Lower, because the reads that are under way add to it, and sent responses remain as garbage for a while. */
  readonly #unsentMax = heapLimitBytes() / 16;
  readonly #received = new Tally();
  readonly #unsent = new Tally();
  readonly #unpaced = new Tally();
  readonly #waiting = new Set<() => void>();
  readonly #frames: Iterator<number>[] = [];
  #steps = 0;
  #turnBytes = 0;
  #turnEnds = false;

  /** Whether more responses may be prepared. */
  get hasRoom(): boolean {
    return this.#unsent.total < this.#unsentMax && this.#turnBytes < bytesPerTurn;
  }

  /** Whether the account keeps asking for responses that cannot wait, and does not read them. */
  get overdrawn(): boolean {
    return this.#unpaced.total > 4 * this.#unsentMax;
  }

  /** Records that a large response was encoded. */
  posted(bytes: number): void {
    this.#turnBytes += bytes;
    this.#endTurnSoon();
  }

  /** Records the bytes that a connection has not sent yet. One large response must not block the other connections. */
  sending(port: object, bytes: number, pacedBytes: number): void {
    this.#unsent.set(port, Math.min(bytes, this.#unsentMax / 4));
    this.#unpaced.set(port, Math.max(0, bytes - pacedBytes));
    if (this.hasRoom && this.#waiting.size > 0) this.#endTurnSoon();
  }

  /**
   * Records the bytes that a connection has received and not handled yet.
   *
   * @returns whether it may receive more. One connection always may, or none could finish its frame.
   */
  receiving(port: object, bytes: number): boolean {
    const before = this.#received.total;
    this.#received.set(port, bytes);
    if (this.#received.total < before && this.#waiting.size > 0) this.#endTurnSoon();
    return this.#received.total < this.#receivedMax || this.#received.oldest === port;
  }

  /** Calls `retry` once, after capacity has been released. */
  wait(retry: () => void): void {
    this.#waiting.add(retry);
  }

  /** Handles a frame after the earlier ones, over as many iterations as it needs. It yields the steps that it takes. */
  handle(frame: Iterator<number>): void {
    if (this.#frames.push(frame) === 1) this.#work();
  }

  #work(): void {
    while (this.#steps < stepsPerTurn && this.#frames.length > 0) {
      const step = this.#frames[0]!.next();
      if (step.done === true) this.#frames.shift();
      else this.#steps += step.value;
    }
    if (this.#steps >= stepsCarried) this.#endTurnSoon();
  }

  #endTurnSoon(): void {
    if (this.#turnEnds) return;
    this.#turnEnds = true;
    setImmediate(() => {
      this.#turnEnds = false;
      this.#steps = this.#turnBytes = 0;
      const waiting = [...this.#waiting];
      this.#waiting.clear();
      for (const retry of waiting) retry();
      this.#work();
    });
  }
}
