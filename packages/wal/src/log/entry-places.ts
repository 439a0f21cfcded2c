/** A file position at or after which the current versions of all entries from `index` on are stored. */
export interface EntryPlace {
  readonly index: number;
  readonly sequence: number;
  readonly offset: number;
}

/** The distance between indexed positions in a segment, and so the most that a reader has to skip. */
const betweenBytes = 64 * 1024;

/** A sparse index from entries to their positions in the segments. */
export class EntryPlaces {
  /** Ascending by index and by place. */
  #places: EntryPlace[];

  constructor(places: readonly EntryPlace[] = []) {
    this.#places = [...places];
  }

  get list(): readonly EntryPlace[] {
    return this.#places;
  }

  /** Records an entry's position. The entry replaces the one at its index and all later ones. */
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
