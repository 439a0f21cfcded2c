/** A state hash. It is equal on all members at the same index, however they reached it. */
export interface StateHash {
  readonly index: number;
  readonly revision: number;
  readonly chain: number;
  /** The sum over all live records. It detects a record that a member's disk has lost, which the chain may miss. */
  readonly content: number;
}

/** The chain is kept in a safe integer: 32 bits and 21 bits. */
const lowRange = 0x1_0000_0000;
const highBits = 21;

/**
 * A running hash of everything that apply changes, in order.
 *
 * Members that applied the same entries have the same value. One different bit changes all later values. It detects
 * faults, not attacks, so it uses the finalizer of MurmurHash3, which costs nanoseconds. The value is the whole state,
 * so a chain continues from a checkpoint.
 */
export class HashChain {
  #low: number;
  #high: number;

  /** @param value the value to continue from */
  constructor(value: number) {
    this.#low = (value % lowRange) | 0;
    this.#high = Math.floor(value / lowRange);
  }

  get value(): number {
    return (this.#low >>> 0) + this.#high * lowRange;
  }

  /** @param word 32 bits; higher bits are ignored */
  mix(word: number): void {
    let low = Math.imul(this.#low ^ word, 0x85ebca6b);
    low ^= low >>> 13;
    low = Math.imul(low, 0xc2b2ae35);
    low ^= low >>> 16;
    // The high half uses another multiplier, so that inputs that cancel in one half do not cancel in the other.
    const high = Math.imul(this.#high + Math.imul(word, 0x9e3779b1) + 0x7f4a7c15, 0x27d4eb2f) ^ low;
    this.#low = (low + this.#high) | 0;
    this.#high = high >>> (32 - highBits);
  }

  /** @param value a non-negative safe integer */
  mixNumber(value: number): void {
    this.mix(value | 0);
    this.mix(Math.floor(value / lowRange));
  }

  mixText(text: string): void {
    this.mix(~text.length);
    for (let at = 0; at < text.length; at++) this.mix(text.charCodeAt(at));
  }
}
