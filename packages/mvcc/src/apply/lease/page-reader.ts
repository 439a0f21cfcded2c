import { ByteReader, corrupt } from '@coterie/kv/commands';
import { type Page, type Piece, piecesOf } from '@coterie/store';

/** Where an item was read. Without a `base`, it was in a patch or in several pages. */
export interface StoredAt {
  readonly base: Uint8Array | undefined;
  readonly offset: number;
  readonly length: number;
}

/** Decodes consecutive items from pages, which may end anywhere if they were cut from a snapshot or a backup. */
export class PageReader {
  /** Where the last item was. */
  stored: StoredAt | undefined;
  readonly #source: Iterator<Piece, undefined>;
  /** The current piece, and those that were read ahead. */
  readonly #pieces: Piece[] = [];
  #at = 0;

  constructor(pages: Iterable<Page>) {
    this.#source = piecesOf(pages);
  }

  get done(): boolean {
    while (this.#has(1) && this.#at >= this.#pieces[0]!.bytes.length) this.#at -= this.#pieces.shift()!.bytes.length;
    return this.#pieces.length === 0;
  }

  /** Items store no length, so a failed decode is retried with twice as many pieces. @throws ERR_CORRUPT */
  read<T>(decode: (from: ByteReader) => T): T {
    if (this.done) throw corrupt('it ends too early');
    const { bytes: first, base } = this.#pieces[0]!;
    for (let count = 1; ; count *= 2) {
      const bytes = count === 1 ? first : Buffer.concat(this.#pieces.slice(0, count).map((piece) => piece.bytes));
      const from = new ByteReader(bytes.subarray(this.#at));
      try {
        const item = decode(from);
        const offset = first.byteOffset - (base?.byteOffset ?? 0) + this.#at;
        this.stored = { base: count === 1 ? base : undefined, offset, length: bytes.length - from.left - this.#at };
        this.#at += this.stored.length;
        return item;
      } catch (error) {
        if (!this.#has(2 * count) && this.#pieces.length <= count) throw error;
      }
    }
  }

  /** Reads ahead. @returns whether so many pieces are left */
  #has(count: number): boolean {
    while (this.#pieces.length < count) {
      const { value } = this.#source.next();
      if (value === undefined) return false;
      this.#pieces.push(value);
    }
    return true;
  }
}
