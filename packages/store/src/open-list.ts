interface Link<T> {
  item: T | undefined;
  previous: Link<T> | undefined;
  next: Link<T> | undefined;
}

/**
 * The reads that are open, in the order in which they began.
 *
 * It is not a Set: V8 links each outgrown table of a Set to its successor. Once one table is in the old generation, all
 * later ones and their items survive until a full garbage collection.
 */
export class OpenList<T> {
  #last: Link<T> | undefined;
  #size = 0;

  get size(): number {
    return this.#size;
  }

  /** A copy, oldest first. */
  get items(): T[] {
    const items: T[] = [];
    for (let link = this.#last; link !== undefined; link = link.previous) items.push(link.item as T);
    return items.reverse();
  }

  /** @returns an idempotent function that removes the item */
  add(item: T & object): () => void {
    const link: Link<T> = { item, previous: this.#last, next: undefined };
    if (this.#last !== undefined) this.#last.next = link;
    this.#last = link;
    this.#size++;
    return () => {
      const { previous, next } = link;
      if (link.item === undefined) return;
      if (previous !== undefined) previous.next = next;
      if (next === undefined) this.#last = previous;
      else next.previous = previous;
      link.item = link.previous = link.next = undefined;
      this.#size--;
    };
  }
}
