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

/** The words of an entry. `link` is the previous entry of the same bucket plus one, or 0. */
const [hashWord, positionWord, bytesWord, linkWord, entryWords] = [0, 1, 2, 3, 4];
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
  #words = new Uint32Array(0);
  #revisions = new Float64Array(0);
  /** The newest entry of each bucket plus one, or 0. */
  #buckets = new Uint32Array(1);
  #count = 0;

  constructor(readonly deleted = new DeletedKeys()) {}

  get bytes(): number {
    return this.#words.byteLength + this.#revisions.byteLength + this.#buckets.byteLength + this.deleted.bytes;
  }

  /** Changes must be added in order. */
  add({ key, createRevision, deleted }: Replacement, { revision, position, bytes }: ChangePlace): void {
    if (this.#count === this.#revisions.length) this.#resize(Math.max(firstCapacity, 2 * this.#count));
    const at = this.#count * entryWords;
    this.#words[at + hashWord] = hashOf(key);
    this.#words[at + positionWord] = position;
    this.#words[at + bytesWord] = bytes;
    this.#revisions[this.#count] = revision;
    this.#link(this.#count++);
    if (deleted) this.deleted.add({ key, created: createRevision, deleted: revision });
  }

  /** Frees the spare memory, once all changes are added. */
  seal(): void {
    this.#resize(this.#count);
    this.deleted.pack();
  }

  /** This sealed index with only a summary of its deleted keys, which can take as much memory as the file. */
  reduced(): ChangeIndex {
    const index = new ChangeIndex(this.deleted.summary());
    [index.#words, index.#revisions, index.#buckets] = [this.#words, this.#revisions, this.#buckets];
    index.#count = this.#count;
    return index;
  }

  /** The first change with this hash that is after both a revision and a position. */
  first(hash: number, revision: number, position: number): ChangePlace | undefined {
    const words = this.#words;
    let [found, steps, ahead] = [-1, 0, 0];
    for (let entry = this.#newest(hash); entry >= 0; entry = words[entry * entryWords + linkWord]! - 1) {
      if (this.#precedes(entry, revision, position)) break;
      if (words[entry * entryWords + hashWord] === hash >>> 0) found = entry;
      if (++steps < shortChain) continue;
      // A hot key is found sooner among all changes from the start, so both searches take turns.
      if (steps === shortChain) ahead = partitionPoint(0, entry, (at) => this.#precedes(at, revision, position));
      if (words[ahead++ * entryWords + hashWord] === hash >>> 0) return this.#place(ahead - 1);
    }
    return found < 0 ? undefined : this.#place(found);
  }

  /** The changes with this hash in the revisions (after, through], newest first. */
  *between(hash: number, after: number, through: number): Generator<ChangePlace, void> {
    // The caller may pause, and a resize meanwhile changes the links. So the entries are collected first.
    const found: number[] = [];
    for (let entry = this.#newest(hash); entry >= 0; entry = this.#words[entry * entryWords + linkWord]! - 1) {
      if (this.#revisions[entry]! <= after) break;
      if (this.#revisions[entry]! <= through && this.#words[entry * entryWords + hashWord] === hash >>> 0)
        found.push(entry);
    }
    for (const entry of found) yield this.#place(entry);
  }

  #precedes(entry: number, revision: number, position: number): boolean {
    return this.#revisions[entry]! <= revision || this.#words[entry * entryWords + positionWord]! <= position;
  }

  #place(entry: number): ChangePlace {
    const at = entry * entryWords;
    const [position, bytes] = [this.#words[at + positionWord]!, this.#words[at + bytesWord]!];
    return { revision: this.#revisions[entry]!, position, bytes };
  }

  #newest(hash: number): number {
    return this.#buckets[(hash >>> 0) % this.#buckets.length]! - 1;
  }

  #link(entry: number): void {
    const bucket = this.#words[entry * entryWords + hashWord]! % this.#buckets.length;
    this.#words[entry * entryWords + linkWord] = this.#buckets[bucket]!;
    this.#buckets[bucket] = entry + 1;
  }

  #resize(capacity: number): void {
    const [words, revisions] = [new Uint32Array(capacity * entryWords), new Float64Array(capacity)];
    words.set(this.#words.subarray(0, this.#count * entryWords));
    revisions.set(this.#revisions.subarray(0, this.#count));
    [this.#words, this.#revisions, this.#buckets] = [words, revisions, new Uint32Array((capacity >>> 1) + 1)];
    for (let entry = 0; entry < this.#count; entry++) this.#link(entry);
  }
}
