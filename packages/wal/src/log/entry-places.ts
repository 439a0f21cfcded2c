/** All entries from `index` on stand behind this place, in the form in which the log holds them. */
export interface EntryPlace {
  readonly index: number;
  readonly sequence: number;
  readonly offset: number;
}

/** How far apart places of one segment are: what a reader passes over at the most. */
const betweenBytes = 64 * 1024;

/** Where in its segments a log has its entries, roughly. */
export class EntryPlaces {
  /** Ascending by index and by place. */
  #places: EntryPlace[];

  constructor(places: readonly EntryPlace[] = []) {
    this.#places = [...places];
  }

  get list(): readonly EntryPlace[] {
    return this.#places;
  }

  /** An entry is written here: it takes the place of what had its index, and of everything behind that. */
  note(index: number, sequence: number, offset: number): void {
    let last = this.#places.at(-1);
    while (last !== undefined && last.index >= index) {
      this.#places.pop();
      last = this.#places.at(-1);
    }
    if (last?.sequence === sequence && offset - last.offset < betweenBytes) return;
    this.#places.push({ index, sequence, offset });
  }

  /** Where to begin to look for an entry; undefined where its segment is gone. */
  of(index: number): EntryPlace | undefined {
    return this.#places.findLast((place) => place.index <= index);
  }

  /** A snapshot has replaced all entries: their records stay in the segments, and no place leads to them. */
  clear(): void {
    this.#places = [];
  }

  /** A segment and everything before it is removed. */
  removed(sequence: number): void {
    const kept = this.#places.findIndex((place) => place.sequence > sequence);
    this.#places.splice(0, kept < 0 ? this.#places.length : kept);
  }
}
