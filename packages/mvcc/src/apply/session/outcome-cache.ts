import { type CommandOutcome, keptBytes, replicatedLimits } from '@coterie/kv/commands';

/** The most unused slots at the front before the array is compacted. */
const slackMax = 64;

/**
 * The outcomes of one session, for consecutive sequences up to the last one applied.
 *
 * They are bounded by count and bytes. The oldest are dropped first, as if the proposer had acknowledged them.
 */
export class OutcomeCache {
  #items: (CommandOutcome | undefined)[] = [];
  #head = 0;
  #bytes = 0;

  get count(): number {
    return this.#items.length - this.#head;
  }

  /** @param fromEnd 0: the newest */
  at(fromEnd: number): CommandOutcome | undefined {
    return fromEnd < this.count ? this.#items[this.#items.length - 1 - fromEnd] : undefined;
  }

  push(outcome: CommandOutcome): void {
    this.#items.push(outcome);
    this.#bytes += keptBytes(outcome);
    while (this.count > replicatedLimits.openOperations || this.#bytes > replicatedLimits.sessionResultBytes) {
      this.#dropOldest();
    }
  }

  /** Keeps the newest `count`. */
  trim(count: number): void {
    while (this.count > count) this.#dropOldest();
  }

  *[Symbol.iterator](): IterableIterator<CommandOutcome> {
    for (let at = this.#head; at < this.#items.length; at++) yield this.#items[at] as CommandOutcome;
  }

  #dropOldest(): void {
    const dropped = this.#items[this.#head] as CommandOutcome;
    this.#items[this.#head] = undefined;
    this.#head++;
    this.#bytes -= keptBytes(dropped);
    if (this.#head === this.#items.length) {
      this.#items = [];
      this.#head = 0;
    } else if (this.#head > slackMax && this.#head * 2 > this.#items.length) {
      this.#items = this.#items.slice(this.#head);
      this.#head = 0;
    }
  }
}
