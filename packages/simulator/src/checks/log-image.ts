import type { Entry } from '@coterie/raft';

const hashedBytes = 32;

/** Distinguishes entries with the same index and term by kind, length and both ends of the data, where they differ. */
export function entryHash({ kind, data }: Entry): number {
  let hash = Math.imul(data.length ^ (kind.length << 24), 0x9e3779b1);
  const head = Math.min(hashedBytes, data.length);
  for (let i = 0; i < head; i++) hash = Math.imul(hash ^ data[i]!, 0x01000193);
  for (let i = Math.max(head, data.length - hashedBytes); i < data.length; i++)
    hash = Math.imul(hash ^ data[i]!, 0x01000193);
  return hash >>> 0;
}

/** The term and hash of every entry of a log. */
export class LogImage {
  startIndex = 0;
  startTerm = 0;
  #terms: number[] = [];
  #hashes: number[] = [];

  get lastIndex(): number {
    return this.startIndex + this.#terms.length;
  }

  /** Undefined before the start and beyond the end. */
  termAt(index: number): number | undefined {
    return index === this.startIndex ? this.startTerm : this.#terms[index - this.startIndex - 1];
  }

  hashAt(index: number): number | undefined {
    return this.#hashes[index - this.startIndex - 1];
  }

  /** Stores an entry, and drops all later ones. */
  put(index: number, term: number, hash: number): void {
    const at = index - this.startIndex - 1;
    if (at < this.#terms.length) {
      this.#terms.length = at;
      this.#hashes.length = at;
    }
    this.#terms.push(term);
    this.#hashes.push(hash);
  }

  /** Replaces the whole log with a snapshot. */
  restart(index: number, term: number): void {
    this.startIndex = index;
    this.startTerm = term;
    this.#terms = [];
    this.#hashes = [];
  }

  copy(): LogImage {
    const copy = new LogImage();
    copy.startIndex = this.startIndex;
    copy.startTerm = this.startTerm;
    copy.#terms = this.#terms.slice();
    copy.#hashes = this.#hashes.slice();
    return copy;
  }
}
