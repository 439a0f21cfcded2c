import { DeadlineHeap } from './deadline-heap.js';
import type { PagePart } from './frozen-keys.js';
import { type JobMarks, LeasePage } from './lease-page.js';
import type { LeaseRecord } from './lease-record.js';
import type { StoredAt } from './page-reader.js';

/** A command looks up each of its leases several times. A power of two. */
const recentCount = 64;
const recentAt = (id: number): number => id & (recentCount - 1);

/**
 * Leases by id, in pages of consecutive generations.
 *
 * Keys with a TTL need no index of ids. Their ids ascend, and equal their generations until a restore raises all
 * generations by one amount. So there is one distance between the two for each history that the leases come from.
 */
export class LeaseIndex {
  readonly marks: JobMarks = { recorded: false, byName: true };
  /** No page is empty. */
  readonly #pages: LeasePage[] = [];
  readonly #byDeadline = new DeadlineHeap<LeasePage>();
  readonly #distances: { readonly fromId: number; readonly distance: number }[] = [];
  /** The generations of all other leases. */
  readonly #otherIds = new Map<number, number>();
  /** Saves searching and decoding them again. */
  readonly #recent = new Array<LeaseRecord | undefined>(recentCount).fill(undefined);
  #lastOwnId = 0;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** The size of the pages' buffers. */
  get bytes(): number {
    return this.#pages.reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** When the first lease is due that the `ExpiryQueue` has not taken. */
  get dueMs(): number {
    return this.#byDeadline.first?.dueMs ?? Infinity;
  }

  /** The result may be a copy, which is valid until the lease changes. */
  get(id: number): LeaseRecord | undefined {
    const recent = this.#recent[recentAt(id)];
    if (recent?.id === id) return recent;
    const generation = this.#otherIds.get(id) ?? this.#ownGeneration(id);
    const lease = generation === undefined ? undefined : this.#pages[this.#seek(generation)]?.get(generation);
    return lease?.id === id ? (this.#recent[recentAt(id)] = lease) : undefined;
  }

  /** Its generation must be above those of all others. */
  add(lease: LeaseRecord, stored?: StoredAt): void {
    const { id, generation } = lease;
    let page = this.#pages.at(-1);
    if (page?.accepts(lease, stored) !== true) {
      page?.changing();
      page?.seal();
      this.#pages.push((page = new LeasePage(generation, this.marks)));
    }
    page.add(lease, stored);
    this.#reorder(page);
    this.#size++;
    this.#recent[recentAt(id)] = lease;
    if (!lease.own || id <= this.#lastOwnId) return void this.#otherIds.set(id, generation);
    this.#lastOwnId = id;
    const distance = generation - id;
    if (this.#distances.at(-1)?.distance !== distance) this.#distances.push({ fromId: id, distance });
  }

  /** The only way to change a lease that `get` has just returned. */
  change(lease: LeaseRecord, edit: () => void): void {
    const at = this.#seek(lease.generation);
    this.#pages[at]!.changing();
    edit();
    this.#pages[at]!.changed(lease);
    this.#tidy(at);
  }

  delete(lease: LeaseRecord): void {
    const at = this.#seek(lease.generation);
    this.#pages[at]!.delete(lease);
    this.#recent[recentAt(lease.id)] = undefined;
    this.#otherIds.delete(lease.id);
    this.#size--;
    this.#tidy(at);
  }

  /** Hands over the lease that is due at `dueMs`. It is then the same object until it ends. */
  takeEarliest(): LeaseRecord {
    const page = this.#byDeadline.first!;
    const lease = page.takeEarliest();
    this.#reorder(page);
    return (this.#recent[recentAt(lease.id)] = lease);
  }

  /** In the order of their generations. The index may change during the iteration. */
  *values(): Generator<LeaseRecord, undefined> {
    for (let generation = -1; ;) {
      const at = this.#seek(generation);
      const lease = this.#pages[at]?.after(generation) ?? this.#pages[at + 1]?.after(generation);
      if (lease === undefined) return;
      generation = lease.generation;
      yield lease;
    }
  }

  /** The leases that are not a key's own, without a scan of those that are. */
  granted(): readonly LeaseRecord[] {
    return [...this.#otherIds.keys()].map((id) => this.get(id)!).filter(({ own }) => !own);
  }

  /** Records that no existing key is a job, whatever its name. */
  forgetJobs(): void {
    this.marks.byName = false;
    this.#recent.fill(undefined);
    for (const page of this.#pages) for (const lease of page.objects()) lease.jobs = undefined;
  }

  /** @see LeasePage.freeze */
  freeze(): readonly (() => readonly PagePart[])[] {
    return this.#pages.map((page) => page.freeze());
  }

  #ownGeneration(id: number): number | undefined {
    const run = id > this.#lastOwnId ? undefined : this.#distances.findLast(({ fromId }) => fromId <= id);
    return run && id + run.distance;
  }

  /** The position of the last page that begins at or before a generation, or -1. */
  #seek(generation: number): number {
    let low = 0;
    for (let high = this.#pages.length; low < high;) {
      const middle = (low + high) >> 1;
      if (this.#pages[middle]!.generation <= generation) low = middle + 1;
      else high = middle;
    }
    return low - 1;
  }

  /** Frees a changed page's garbage. Small neighbors merge, or a few long-lived keys would each keep a page. */
  #tidy(at: number): void {
    const page = this.#pages[at]!;
    if (page.size === 0) this.#drop(at);
    else this.#reorder(page);
    if (page.size === 0 || !page.isWasteful) return;
    const neighbor = [at - 1, at + 1].find((each) => (this.#pages[each]?.fill ?? 1) + page.fill <= 1 / 2);
    if (neighbor === undefined) {
      page.repack();
      return;
    }
    const first = Math.min(at, neighbor);
    this.#pages[neighbor]!.changing();
    this.#pages[first]!.repack(this.#pages[first + 1]);
    this.#reorder(this.#pages[first]!);
    this.#drop(first + 1);
  }

  #drop(at: number): void {
    this.#byDeadline.remove(this.#pages.splice(at, 1)[0]!);
  }

  #reorder(page: LeasePage): void {
    if (page.heapMs === page.dueMs) return;
    this.#byDeadline.remove(page);
    page.heapMs = page.dueMs;
    this.#byDeadline.add(page);
  }
}
