import { CoterieError } from '@coterie/errors';
import type { Entry } from '@coterie/raft';
import type { FileSystem } from '../files/file-system.js';
import type { EntryPlace } from './entry-places.js';
import { entryRecords, type WrittenSegment } from './entry-reader.js';
import { viewOf } from './format.js';
import { entryHeadBytes, entryWith, type LogPosition } from './payloads.js';

/** The size of the length prefix before each entry of a page. */
const lengthBytes = 4;
/** The cost of an entry besides its data, because the receiver of a page has to process each one. */
const entryOverheadBytes = 256;
/** How much of a segment is read at a time. */
const windowBytes = 256 * 1024;

/**
 * Buffers for the segment and the page. The first read allocates them, and all reads share them, which is safe because
 * they are synchronous. Separate buffers would take three times the bytes read, and V8 lets tens of megabytes
 * accumulate before it collects garbage.
 */
let scratch: { readonly window: Uint8Array; readonly page: Uint8Array } | undefined;

/** A growing buffer of consecutive entries in the log's encoding, which is passed between threads in one piece. */
class Page {
  #bytes: Uint8Array;
  #view: DataView;
  #length = 0;

  constructor(room: Uint8Array) {
    this.#bytes = room;
    this.#view = viewOf(room);
  }

  add(payload: Uint8Array): void {
    const length = this.#length + lengthBytes + payload.length;
    if (length > this.#bytes.length) {
      const larger = new Uint8Array(Math.max(length, 2 * this.#bytes.length));
      larger.set(this.#bytes.subarray(0, this.#length));
      this.#bytes = larger;
      this.#view = viewOf(larger);
    }
    this.#view.setUint32(this.#length, payload.length, true);
    this.#bytes.set(payload, this.#length + lengthBytes);
    this.#length = length;
  }

  /** Sized to its content, because the page may be kept for a while. */
  finish(): Uint8Array {
    return this.#bytes.slice(0, this.#length);
  }
}

/**
 * Reads entries back: from the one of this index and term on, as many as `maxBytes` take, one at least. Where an
 * entry does not follow the one before it, another leader has replaced it, and the page ends.
 *
 * @param place before the first of them
 * @param segments from that place on
 * @returns a page for {@link decodePage}
 * @throws CoterieError ERR_CORRUPT for damage; Error as a file system throws it
 */
export function readPage(
  fs: FileSystem,
  place: EntryPlace,
  segments: readonly WrittenSegment[],
  from: LogPosition,
  maxBytes: number,
): Uint8Array {
  scratch ??= { window: new Uint8Array(windowBytes), page: new Uint8Array(windowBytes) };
  const page = new Page(scratch.page);
  let next = from.index;
  let left = maxBytes;
  for (const segment of segments) {
    const start = segment.sequence === place.sequence ? place.offset : 0;
    for (const { index, term, payload } of entryRecords(fs, segment, start, scratch.window)) {
      const isFirst = next === from.index;
      if (isFirst && (index !== from.index || term !== from.term)) continue;
      left -= payload.length - entryHeadBytes + entryOverheadBytes;
      if (index !== next || (left < 0 && !isFirst)) return page.finish();
      page.add(payload);
      next++;
    }
  }
  if (next > from.index) return page.finish();
  throw new CoterieError('ERR_CORRUPT', { message: `the log lacks entry ${from.index} of term ${from.term}` });
}

/** The entries of a page, whose bytes they share. */
export function decodePage(page: Uint8Array): readonly Entry[] {
  const entries: Entry[] = [];
  const view = viewOf(page);
  for (let at = 0; at < page.length;) {
    const payloadAt = at + lengthBytes;
    at = payloadAt + view.getUint32(at, true);
    entries.push(entryWith(page.subarray(payloadAt + entryHeadBytes, at), view, payloadAt)!);
  }
  return entries;
}
