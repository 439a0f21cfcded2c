import type { SeededRandom } from '@coterie/raft/testing';

/** The current faults of the network, by the names of hosts. */
export class LinkFaults {
  /** The shares of the frames between members that are lost, repeated and delayed. */
  shares = { loss: 0, duplication: 0, reordering: 0 };
  /** This member receives no Raft message, but everything else. */
  deaf: string | undefined;
  readonly #cuts = new Set<string>();
  readonly #random: SeededRandom;

  constructor(random: SeededRandom) {
    this.#random = random;
  }

  cut(from: string, to: string): void {
    this.#cuts.add(`${from}>${to}`);
  }

  isCut(from: string, to: string): boolean {
    return this.#cuts.size > 0 && this.#cuts.has(`${from}>${to}`);
  }

  /** Whether a handshake would succeed. */
  connects(a: string, b: string): boolean {
    return !this.isCut(a, b) && !this.isCut(b, a);
  }

  /** The extra delay of each copy of a frame that arrives, in ms. */
  copies(from: string, to: string): readonly number[] {
    const random = this.#random;
    const { loss, duplication, reordering } = this.shares;
    if (this.isCut(from, to) || random.chance(loss)) return [];
    const late = (): number => random.next() * random.pick([5, 100, 3_000]);
    const first = random.chance(reordering) ? late() : 0;
    return random.chance(duplication) ? [first, late()] : [first];
  }

  heal(): void {
    this.shares = { loss: 0, duplication: 0, reordering: 0 };
    this.deaf = undefined;
    this.#cuts.clear();
  }
}
