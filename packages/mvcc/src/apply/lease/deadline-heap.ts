/** An item of the heap. `heapAt` is its index, or -1 if it is in no heap. */
export interface HeapItem {
  heapMs: number;
  heapAt: number;
  /** Breaks ties, so that jobs with the same delay keep their order. */
  readonly generation: number;
}

const isBefore = (a: HeapItem, b: HeapItem): boolean =>
  a.heapMs < b.heapMs || (a.heapMs === b.heapMs && a.generation < b.generation);

/** A min-heap by deadline. Each item stores its index, so removal needs no search. */
export class DeadlineHeap<T extends HeapItem> {
  readonly #items: T[] = [];

  get first(): T | undefined {
    return this.#items[0];
  }

  add(item: T): void {
    item.heapAt = this.#items.length;
    this.#items.push(item);
    this.#up(item);
  }

  /** Does nothing if the item is not in this heap. */
  remove(item: T): void {
    const at = item.heapAt;
    if (at < 0 || this.#items[at] !== item) return;
    item.heapAt = -1;
    const last = this.#items.pop() as T;
    if (last === item) return;
    this.#items[at] = last;
    last.heapAt = at;
    this.#up(last);
    this.#down(last);
  }

  /** Moves an item to a later time. */
  postpone(item: T, ms: number): void {
    item.heapMs = ms;
    this.#down(item);
  }

  #up(item: T): void {
    const items = this.#items;
    let at = item.heapAt;
    while (at > 0) {
      const above = (at - 1) >> 1;
      const other = items[above] as T;
      if (!isBefore(item, other)) break;
      items[at] = other;
      other.heapAt = at;
      at = above;
    }
    items[at] = item;
    item.heapAt = at;
  }

  #down(item: T): void {
    const items = this.#items;
    let at = item.heapAt;
    for (;;) {
      let below = 2 * at + 1;
      if (below >= items.length) break;
      if (below + 1 < items.length && isBefore(items[below + 1] as T, items[below] as T)) below++;
      const other = items[below] as T;
      if (!isBefore(other, item)) break;
      items[at] = other;
      other.heapAt = at;
      at = below;
    }
    items[at] = item;
    item.heapAt = at;
  }
}
