/** An item that stores its own place in a {@link LinkedList}. */
export interface Linked<T> {
  list: object | undefined;
  previous: T | undefined;
  next: T | undefined;
}

/**
 * Items in order, each in at most one list. It suits pending calls: a Set's discarded tables would keep ended ones
 * alive until a full garbage collection.
 */
export class LinkedList<T extends Linked<T>> {
  first: T | undefined;
  last: T | undefined;
  size = 0;

  /** @param before default: at the end */
  add(item: T, before?: T): void {
    item.list = this;
    item.next = before;
    item.previous = before === undefined ? this.last : before.previous;
    if (item.previous === undefined) this.first = item;
    else item.previous.next = item;
    if (before === undefined) this.last = item;
    else before.previous = item;
    this.size++;
  }

  /** @returns whether the item was in this list */
  delete(item: T): boolean {
    if (item.list !== this) return false;
    const { previous, next } = item;
    if (previous === undefined) this.first = next;
    else previous.next = next;
    if (next === undefined) this.last = previous;
    else next.previous = previous;
    item.list = item.previous = item.next = undefined;
    this.size--;
    return true;
  }

  toArray(): T[] {
    const items: T[] = [];
    for (let item = this.first; item !== undefined; item = item.next) items.push(item);
    return items;
  }
}
