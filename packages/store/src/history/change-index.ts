import { hashOf } from '../memory/record-index.js';
import { partitionPoint } from './change-run.js';
import { DeletedKeys } from './deleted-keys.js';
import type { Replacement } from './event-codec.js';

/** Where a change is in its file or run, and the size of its frame. */
export interface ChangePlace {
  readonly revision: number;
  readonly position: number;
  readonly bytes: number;
}

type Column = Uint16Array | Uint32Array | Float64Array;
/** A column per field, with an element per entry. */
type Columns = Record<'hashes' | 'positions' | 'sizes' | 'revisions' | 'links', Column>;

const firstCapacity = 32;
/** A longer chain probably belongs to a hot key. */
const shortChain = 8;

/**
 * Finds the changes of a key in one history file, or in one run of recent changes.
 *
 * It lists only overwrites and deletes: every version but the newest is the `before` of one of those. It stores hashes
 * instead of keys, so the caller must compare the key of each change that it reads.
 */
export class ChangeIndex {
  #columns = columnsOf(0);
  /** The newest entry of each bucket plus one, or 0. An entry's link is the previous one of its bucket, likewise. */
  #buckets: Column = new Uint32Array(1);
  /** The revisions in the column are relative to this one. */
  #base = 0;
  #count = 0;

  constructor(readonly deleted = new DeletedKeys()) {}

  get bytes(): number {
    const arrays = [this.#buckets, ...Object.values(this.#columns)];
    return arrays.reduce((sum, { byteLength }) => sum + byteLength, this.deleted.bytes);
  }

  /** Changes must be added in order. */
  add({ key, createRevision, deleted }: Replacement, { revision, position, bytes }: ChangePlace): void {
    if (this.#count === this.#columns.links.length) this.#resize(Math.max(firstCapacity, 2 * this.#count));
    if (this.#count === 0) this.#base = revision;
    const { hashes, positions, sizes, revisions } = this.#columns;
    hashes[this.#count] = hashOf(key);
    positions[this.#count] = position;
    sizes[this.#count] = bytes;
    revisions[this.#count] = revision - this.#base;
    this.#link(this.#count++);
    if (deleted) this.deleted.add({ key, created: createRevision, deleted: revision });
  }

  /** Frees the spare memory, once all changes are added. A file of small changes then takes 15 bytes for each. */
  seal(): void {
    this.#resize(this.#count);
    for (const name of ['sizes', 'revisions', 'links'] as const) this.#columns[name] = narrowed(this.#columns[name]);
    this.#buckets = narrowed(this.#buckets);
    this.deleted.pack();
  }

  /** This sealed index with only a summary of its deleted keys, which can take as much memory as the file. */
  reduced(): ChangeIndex {
    const index = new ChangeIndex(this.deleted.summary());
    [index.#columns, index.#buckets, index.#base, index.#count] = [
      this.#columns,
      this.#buckets,
      this.#base,
      this.#count,
    ];
    return index;
  }

  /** The first change with this hash that is after both a revision and a position. */
  first(hash: number, revision: number, position: number): ChangePlace | undefined {
    const { hashes, links } = this.#columns;
    let [found, steps, ahead] = [-1, 0, 0];
    for (let entry = this.#newest(hash); entry >= 0; entry = links[entry]! - 1) {
      if (this.#precedes(entry, revision, position)) break;
      if (hashes[entry] === hash >>> 0) found = entry;
      if (++steps < shortChain) continue;
      // A hot key is found sooner among all changes from the start, so both searches take turns.
      if (steps === shortChain) ahead = partitionPoint(0, entry, (at) => this.#precedes(at, revision, position));
      if (hashes[ahead++] === hash >>> 0) return this.#place(ahead - 1);
    }
    return found < 0 ? undefined : this.#place(found);
  }

  /** The changes with this hash in the revisions (after, through], newest first. */
  *between(hash: number, after: number, through: number): Generator<ChangePlace, void> {
    // The caller may pause, and a resize meanwhile changes the links. So the entries are collected first.
    const found: number[] = [];
    const { hashes, links } = this.#columns;
    for (let entry = this.#newest(hash); entry >= 0 && this.#revision(entry) > after; entry = links[entry]! - 1)
      if (this.#revision(entry) <= through && hashes[entry] === hash >>> 0) found.push(entry);
    for (const entry of found) yield this.#place(entry);
  }

  #revision(entry: number): number {
    return this.#base + this.#columns.revisions[entry]!;
  }

  /** Most files lie entirely after both, and then no column is read: each would be a miss of the CPU cache. */
  #precedes(entry: number, revision: number, position: number): boolean {
    if (revision >= this.#base && this.#revision(entry) <= revision) return true;
    return position >= 0 && this.#columns.positions[entry]! <= position;
  }

  #place(entry: number): ChangePlace {
    const { positions, sizes } = this.#columns;
    return { revision: this.#revision(entry), position: positions[entry]!, bytes: sizes[entry]! };
  }

  #newest(hash: number): number {
    return this.#buckets[(hash >>> 0) % this.#buckets.length]! - 1;
  }

  #link(entry: number): void {
    const bucket = this.#columns.hashes[entry]! % this.#buckets.length;
    this.#columns.links[entry] = this.#buckets[bucket]!;
    this.#buckets[bucket] = entry + 1;
  }

  #resize(capacity: number): void {
    const columns = columnsOf(capacity);
    for (const name of ['hashes', 'positions', 'sizes', 'revisions'] as const)
      columns[name].set(this.#columns[name].subarray(0, this.#count));
    [this.#columns, this.#buckets] = [columns, new Uint32Array((capacity >>> 1) + 1)];
    for (let entry = 0; entry < this.#count; entry++) this.#link(entry);
  }
}

function columnsOf(capacity: number): Columns {
  const words = (): Column => new Uint32Array(capacity);
  return { hashes: words(), positions: words(), sizes: words(), revisions: new Float64Array(capacity), links: words() };
}

function narrowed(column: Column): Column {
  for (let at = 0; at < column.length; at++) if (column[at]! > 0xffff) return column;
  return new Uint16Array(column);
}
