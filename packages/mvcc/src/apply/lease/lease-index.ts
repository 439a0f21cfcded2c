import type { LeaseRecord } from './lease-record.js';

/** Generations per page. */
const pageSize = 16_384;

/**
 * Leases by id, iterated in the order of their generations.
 *
 * A Map rehashes all its entries in one call when it grows or shrinks, so the leases are kept in pages of consecutive
 * generations. Most ids equal their generation and need no other index.
 */
export class LeaseIndex {
  readonly #pages = new Map<number, Map<number, LeaseRecord>>();
  readonly #otherIds = new Map<number, LeaseRecord>();
  #size = 0;

  get size(): number {
    return this.#size;
  }

  get(id: number): LeaseRecord | undefined {
    const lease = this.#pages.get(pageOf(id))?.get(slotOf(id));
    return lease?.id === id ? lease : this.#otherIds.get(id);
  }

  /** Its generation must be above those of all others. */
  add(lease: LeaseRecord): void {
    const { id, generation } = lease;
    let page = this.#pages.get(pageOf(generation));
    if (page === undefined) this.#pages.set(pageOf(generation), (page = new Map<number, LeaseRecord>()));
    page.set(slotOf(generation), lease);
    if (id !== generation) this.#otherIds.set(id, lease);
    this.#size++;
  }

  delete({ id, generation }: LeaseRecord): void {
    const page = this.#pages.get(pageOf(generation))!;
    page.delete(slotOf(generation));
    if (page.size === 0) this.#pages.delete(pageOf(generation));
    if (id !== generation) this.#otherIds.delete(id);
    this.#size--;
  }

  /** The index may change during the iteration. */
  *values(): Generator<LeaseRecord, undefined> {
    for (const page of this.#pages.values()) yield* page.values();
  }

  /** A copy of the pages. Copying whole pages is many times faster than iterating over `values`. */
  copy(): readonly (readonly LeaseRecord[])[] {
    return [...this.#pages.values()].map((page) => [...page.values()]);
  }
}

const pageOf = (generation: number): number => Math.floor(generation / pageSize);
const slotOf = (generation: number): number => generation & (pageSize - 1);
