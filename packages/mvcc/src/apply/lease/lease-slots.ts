import { invariant } from '@coterie/errors';
import type { Place } from './packed-leases.js';

/** A slot has a generation, the time at which its lease is due, and a place. */
const fields = 3;
export const slotBytes = fields * Float64Array.BYTES_PER_ELEMENT;

/** The index of one page, outside the JavaScript heap: a slot for each lease, in the order of their generations. */
export class LeaseSlots {
  count = 0;
  #numbers = new Float64Array(0);

  generation(slot: number): number {
    return this.#numbers[slot * fields]!;
  }

  dueMs(slot: number): number {
    return this.#numbers[slot * fields + 1]!;
  }

  place(slot: number): Place {
    return this.#numbers[slot * fields + 2]!;
  }

  setDueMs(slot: number, dueMs: number): void {
    this.#numbers[slot * fields + 1] = dueMs;
  }

  setPlace(slot: number, place: Place): void {
    this.#numbers[slot * fields + 2] = place;
  }

  /** @returns the new slot */
  push(generation: number, dueMs: number, place: Place): number {
    invariant(this.count === 0 || generation > this.generation(this.count - 1), 'the generations of slots ascend');
    if (this.count * fields === this.#numbers.length) this.resize(2 * this.count + 2);
    this.#numbers[this.count * fields] = generation;
    this.setDueMs(this.count, dueMs);
    this.setPlace(this.count, place);
    return this.count++;
  }

  resize(capacity: number): void {
    const resized = new Float64Array(capacity * fields);
    resized.set(this.#numbers.subarray(0, this.count * fields));
    this.#numbers = resized;
  }

  /** The first slot with at least this generation, or `count`. */
  seek(generation: number): number {
    let low = 0;
    for (let high = this.count; low < high;) {
      const middle = (low + high) >> 1;
      if (this.generation(middle) < generation) low = middle + 1;
      else high = middle;
    }
    return low;
  }

  /** The first of the slots that are due earliest. There must be a slot, and none is due before `fromMs`. */
  earliest(fromMs: number): number {
    const [numbers, end] = [this.#numbers, this.count * fields];
    let found = 1;
    for (let at = found, foundMs = Infinity; at < end && foundMs > fromMs; at += fields)
      if (numbers[at]! < foundMs) foundMs = numbers[(found = at)]!;
    return (found - 1) / fields;
  }
}
