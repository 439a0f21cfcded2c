import { ByteReader, ByteWriter } from '@coterie/kv/commands';

/** Local, and without effect on any result. Generated tests lower them, so that a few leases fill several pages. */
export const pageLimits = {
  /** The usual size of a page. With 1,500,000 keys with a TTL, there are a few thousand. */
  bytes: 32 * 1024,
  /** Leases in a page that are objects, and the keys that each has in that page. It is encoded in one step. */
  objects: 64,
  /** Unused bytes that a page may keep, besides those for each lease. */
  garbageBytes: 512,
  /** Up to this many leases are encoded at once, and written whole. */
  leasesAtOnce: 1_000,
};

/**
 * A part of a long byte string. Its buffers never change, so versions of the string share them, in memory and on disk.
 *
 * Scattered changes reach nearly every page between two checkpoints. So a page keeps its base, and only its small patch
 * is replaced.
 */
export interface Page {
  readonly base: Uint8Array;
  /** Lists the content as ranges of the base and literal bytes. Without it, the content is the base. */
  readonly patch?: Uint8Array | undefined;
  /** The length of the content. */
  readonly length: number;
}

/** Consecutive bytes of a page. */
export interface Piece {
  readonly bytes: Uint8Array;
  /** Set if `bytes` is a view of this base. */
  readonly base?: Uint8Array;
}

/** Writes a page's patch. An item is two varints, 1 + an offset in the base and a length, or 0, a length and bytes. */
export class PatchWriter {
  readonly #base: Uint8Array;
  readonly #out = new ByteWriter(256);
  #length = 0;
  /** The range of the base that is not written yet, because the next one may continue it. */
  #from = 0;
  #to = 0;

  constructor(base: Uint8Array) {
    this.#base = base;
  }

  keep(offset: number, length: number): void {
    if (offset !== this.#to) {
      this.#endRange();
      this.#from = offset;
    }
    this.#to = offset + length;
    this.#length += length;
  }

  insert(bytes: Uint8Array): void {
    this.#endRange();
    this.#out.uint(0);
    this.#out.bytes(bytes);
    this.#length += bytes.length;
  }

  finish(): Page {
    if (this.#out.length === 0 && this.#length === this.#base.length) return wholePage(this.#base);
    this.#endRange();
    // Copied, because a view would keep the writer's spare capacity or a pooled buffer in memory.
    return { base: this.#base, patch: new Uint8Array(this.#out.finish()), length: this.#length };
  }

  #endRange(): void {
    if (this.#to === this.#from) return;
    this.#out.uint(1 + this.#from);
    this.#out.uint(this.#to - this.#from);
    this.#from = this.#to;
  }
}

/** Copies bytes of any size into pages, so that a long string never needs one buffer. */
export class PageWriter {
  readonly #pages: Page[] = [];
  readonly #open = Buffer.allocUnsafeSlow(pageLimits.bytes);
  #used = 0;

  add(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length;) {
      const part = bytes.subarray(at, at + this.#open.length - this.#used);
      this.#open.set(part, this.#used);
      at += part.length;
      this.#used += part.length;
      if (this.#used === this.#open.length) this.finish();
    }
  }

  finish(): readonly Page[] {
    if (this.#used > 0) this.#pages.push(wholePage(new Uint8Array(this.#open.subarray(0, this.#used))));
    this.#used = 0;
    return this.#pages;
  }
}

/** A page without a patch. */
export const wholePage = (base: Uint8Array): Page => ({ base, length: base.length });

/** The length of the pages' content. */
export const lengthOf = (pages: readonly Page[]): number => pages.reduce((sum, { length }) => sum + length, 0);

/** Copies bytes into pages. */
export function toPages(bytes: Uint8Array): readonly Page[] {
  const pageBytes = pageLimits.bytes;
  return Array.from({ length: Math.ceil(bytes.length / pageBytes) }, (_, at) =>
    wholePage(new Uint8Array(bytes.subarray(at * pageBytes, (at + 1) * pageBytes))),
  );
}

/** The content of the pages, as views. */
export function* piecesOf(pages: Iterable<Page>): Generator<Piece, undefined> {
  for (const { base, patch } of pages) {
    if (patch === undefined) {
      yield { bytes: base, base };
      continue;
    }
    for (const items = new ByteReader(patch); items.left > 0;) {
      const offset = items.uint() - 1;
      if (offset < 0) yield { bytes: items.bytes(patch.length) };
      else yield { bytes: base.subarray(offset, offset + items.uint()), base };
    }
  }
}

/** Copies the content into one buffer. */
export function joinPages(pages: readonly Page[]): Uint8Array {
  const joined = new Uint8Array(lengthOf(pages));
  let at = 0;
  for (const { bytes } of piecesOf(pages)) {
    joined.set(bytes, at);
    at += bytes.length;
  }
  return joined;
}

/** A range of the content, as views. */
export function slicePages(pages: readonly Page[], from: number, to: number): readonly Page[] {
  const slice: Page[] = [];
  let at = 0;
  for (const { bytes } of piecesOf(pages)) {
    const part = bytes.subarray(Math.max(0, from - at), Math.max(0, to - at));
    if (part.length > 0) slice.push(wholePage(part));
    at += bytes.length;
  }
  return slice;
}
