import { runTurn, type Admit, type TurnLimit, type TurnResult } from '../method/turn-limit.js';
import type { Load } from './cases.js';

/** Numbers the messages of one channel, limits those in flight, and checks their confirmations. */
export class SendWindow {
  #sent = 0;
  /** How many messages each subscriber has confirmed. */
  #confirmed: number[] = [];
  /** The messages per confirmation. */
  #batch = 1;
  #wake: (() => void) | undefined;

  /** @throws Error if a confirmation is missing, repeated or out of order */
  confirm(subscriber: number, n: number): void {
    const expected = this.#confirmed[subscriber]! + this.#batch - 1;
    if (n !== expected) throw new Error(`message ${n} was confirmed instead of ${expected}`);
    this.#confirmed[subscriber] = n + 1;
    this.#wake?.();
  }

  /** A turn ends when every subscriber has confirmed its last message. */
  run(load: Load, limit: TurnLimit, send: (n: number, needsAnswer: boolean) => void): Promise<TurnResult> {
    const first = this.#sent;
    this.#batch = load.echo ? 1 : load.inFlight / 4;
    this.#confirmed = Array.from({ length: load.subscribers }, () => first);
    const isBatchFull = (): boolean => (this.#sent - first) % this.#batch === 0;
    const inFlight = (): number => this.#sent - Math.min(...this.#confirmed);
    const confirmation = (): Promise<void> => new Promise((resolve) => (this.#wake = resolve));
    const drive = async (admit: Admit): Promise<void> => {
      while (admit() || !isBatchFull()) {
        const n = this.#sent++;
        send(n, isBatchFull());
        while (inFlight() >= load.inFlight) await confirmation();
      }
      while (inFlight() > 0) await confirmation();
    };
    return runTurn(limit, drive, () => this.#sent);
  }
}
