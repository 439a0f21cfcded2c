import { CoterieError } from '@coterie/errors';
import type { Entry } from '@coterie/raft';
import type { FileSystem } from '../files/file-system.js';
import type { EntryPlaces } from './entry-places.js';
import { recordTypes, viewOf } from './format.js';
import { decodeEntry, entryPosition, type LogPosition } from './payloads.js';
import { stepBytes, type Steps } from './steps.js';
import { SegmentBytes } from './segment-bytes.js';
import { corrupt, readAgain } from './segment-reader.js';

/** A segment that has been read and validated. */
export interface ReadSegment {
  readonly path: string;
  readonly sequence: number;
  /** Where its last whole batch ends. */
  readonly end: number;
  /** The highest index of an entry in it; 0: none. */
  readonly lastIndex: number;
}

/** A segment, and how much of it is written. */
export type WrittenSegment = Pick<ReadSegment, 'path' | 'sequence' | 'end'>;

/**
 * The entries of a segment, checked again as they are read, from a record on. An entry's bytes are valid only until the
 * next one is read.
 *
 * @param window memory to read into
 * @throws CoterieError ERR_CORRUPT; Error as a file system throws it
 */
export function* entryRecords(
  fs: FileSystem,
  { path, sequence, end }: WrittenSegment,
  from: number,
  window?: Uint8Array,
): Generator<LogPosition & { readonly payload: Uint8Array }, void> {
  const file = fs.open(path, 'read');
  try {
    const content = new SegmentBytes(path, end, (into, at) => fs.read(file, into, at), window);
    for (const { at, type, payloadAt, length } of readAgain({ content, path, sequence }, from, end)) {
      if (type !== recordTypes.entry) continue;
      const position = entryPosition(content.view, payloadAt, length);
      if (position === undefined) throw corrupt(path, at, 'an entry cannot be understood');
      yield {
        index: position.index,
        term: position.term,
        payload: content.bytes.subarray(payloadAt, payloadAt + length),
      };
    }
  } finally {
    fs.close(file);
  }
}

/** Reads the entries of a log that was loaded without them. */
export class EntryReader {
  readonly #fs: FileSystem;
  readonly #segments: readonly ReadSegment[];
  readonly #lastIndex: number;
  readonly #places: EntryPlaces;

  constructor(fs: FileSystem, segments: readonly ReadSegment[], lastIndex: number, places: EntryPlaces) {
    this.#fs = fs;
    this.#segments = segments;
    this.#lastIndex = lastIndex;
    this.#places = places;
  }

  /** The approximate cumulative size of the log at some of its entries. */
  get weights(): readonly { readonly index: number; readonly bytes: number }[] {
    let before = 0;
    const begins = new Map(this.#segments.map(({ sequence, end }) => [sequence, (before += end) - end]));
    return this.#places.list.map(({ index, sequence, offset }) => ({ index, bytes: begins.get(sequence)! + offset }));
  }

  /**
   * Reads all entries after an index, each in its latest version, because a later leader may have replaced it.
   *
   * @throws CoterieError ERR_CORRUPT if they have changed since loading; or the file system's error
   */
  *end(index: number): Steps<readonly Entry[]> {
    const entries: Entry[] = [];
    let bytes = 0;
    for (const { segment, offset } of this.#partsBehind(index)) {
      for (const entry of this.#read(segment, offset)) {
        const at = entry.index - index - 1;
        if (at > entries.length)
          throw corrupt(segment.path, 0, `entry ${entry.index} follows ${index + entries.length}`);
        entries.length = Math.max(0, at);
        if (at >= 0) entries.push(entry);
        bytes += entry.data.length;
        if (bytes < stepBytes) continue;
        bytes = 0;
        yield;
      }
    }
    if (index + entries.length >= this.#lastIndex) return entries;
    throw this.#lacks(index + entries.length);
  }

  /**
   * Yields the entries after an index, up to the log's end when it was loaded. All entries must be committed, so that
   * none replaces another. Segments that end before them may have been removed.
   *
   * @throws CoterieError ERR_CORRUPT if they have changed since loading; or the file system's error
   */
  *behind(index: number): Generator<Entry, void> {
    let last = index;
    for (const { segment, offset } of this.#partsBehind(index)) {
      if (segment.lastIndex <= last) continue;
      for (const entry of this.#read(segment, offset)) {
        if (entry.index <= index && last === index) continue;
        if (entry.index !== last + 1) throw corrupt(segment.path, 0, `entry ${entry.index} follows entry ${last}`);
        last = entry.index;
        yield entry;
      }
    }
    if (last < this.#lastIndex) throw this.#lacks(last);
  }

  /**
   * Locates the entries after an index. These readers skip snapshot marks. That is safe because they start at an
   * indexed position, and all of those come after the last mark that replaced entries.
   */
  #partsBehind(index: number): { readonly segment: ReadSegment; readonly offset: number }[] {
    const place = this.#places.of(index + 1);
    if (place === undefined) return [];
    return this.#segments
      .filter(({ sequence }) => sequence >= place.sequence)
      .map((segment) => ({ segment, offset: segment.sequence === place.sequence ? place.offset : 0 }));
  }

  #lacks(behind: number): Error {
    return new CoterieError('ERR_CORRUPT', { message: `the log lacks entries ${behind + 1} to ${this.#lastIndex}` });
  }

  *#read(segment: ReadSegment, from: number): Generator<Entry, void> {
    for (const { payload } of entryRecords(this.#fs, segment, from)) yield decodeEntry(payload, viewOf(payload))!;
  }
}
