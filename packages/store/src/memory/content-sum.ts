import type { KeyEvent } from '../types.js';

/** The sum is kept below this, so that it stays exact. */
const modulus = 2 ** 48;

/** Reduces a sum below twice the modulus. `%` would be a slow floating-point division. */
const wrapped = (sum: number): number => (sum < modulus ? sum : sum - modulus);

/**
 * The number of live records and the sum of their checksums, independent of their order and history.
 *
 * Apply updates one sum with every change, and the scrub computes another from the disk. Only comparing them reveals a
 * record that is lost, duplicated or outdated, since such a record passes its own checksum.
 */
export class ContentSum {
  #sum: number;
  #keys: number;

  /** Continues from an earlier sum. */
  constructor(sum = 0, keys = 0) {
    this.#sum = sum;
    this.#keys = keys;
  }

  get sum(): number {
    return this.#sum;
  }

  get keys(): number {
    return this.#keys;
  }

  /** Adds a live record. */
  add(crc32c: number): void {
    this.#sum = wrapped(this.#sum + crc32c);
    this.#keys++;
  }

  /** Subtracts the version before a change, and adds the one after it. */
  change({ before, after }: Pick<KeyEvent, 'before' | 'after'>): void {
    if (before !== undefined) {
      this.#sum = wrapped(this.#sum + modulus - before.crc32c);
      this.#keys--;
    }
    if (after !== undefined) this.add(after.crc32c);
  }

  equals(other: ContentSum): boolean {
    return this.#sum === other.sum && this.#keys === other.keys;
  }
}
