import { CoterieError } from '@coterie/errors';
import type { LoadedLog } from '@coterie/raft';
import { removeUnlessBusy, type FileHandle, type FileSystem } from '../files/file-system.js';
import { systemErrorCode } from '../files/storage-error.js';
import { EntryPlaces } from './entry-places.js';
import { EntryReader, type ReadSegment } from './entry-reader.js';
import { headerBytes, nextSegmentName, recordTypes, segmentName, sequenceOf } from './format.js';
import { entryHeadBytes, entryIndexAt } from './payloads.js';
import { ReplayedLog } from './replayed-log.js';
import type { HeadState } from './segment-head.js';
import { segmentBytes, type SegmentBytes } from './segment-bytes.js';
import { corrupt, readAgain, readingSegment, type RecordTaker, type SegmentContent } from './segment-reader.js';
import type { Steps } from './steps.js';
import { createFirstSegment, type FullSegment, type WriterInit } from './segment-writer.js';

/** A new log begins with a small segment, so that a peer starts quickly and uses little space if it writes little. */
const firstSegmentBytes = 4 * 1024 * 1024;

export interface LoadOptions {
  readonly fs: FileSystem;
  readonly dir: string;
  readonly metadata: Uint8Array;
  readonly segmentBytes: number;
  readonly group: number;
  /** Whether an empty directory becomes a new log. Otherwise it counts as a log that has lost all its data. */
  readonly create: boolean;
  /** Whether the entries are taken into memory. */
  readonly keepEntries: boolean;
}

/** The loaded log, and the position at which writing resumes. */
export interface LoadResult {
  /** Without entries where they are not kept. */
  readonly log: LoadedLog;
  readonly lastIndex: number;
  readonly terms: ReplayedLog['terms'];
  /** Reads them once more, one after the other. */
  readonly entries: EntryReader;
  readonly writer: WriterInit;
}

interface LastSegment extends ReadSegment {
  readonly capacity: number;
  readonly content: SegmentContent;
}

/**
 * Reads a log, or creates it. Nothing is written before all of it was found to be sound.
 *
 * @throws CoterieError ERR_CORRUPT, ERR_DATA_DIR_MISMATCH, or what the file system throws
 */
export function* loadLog(options: LoadOptions): Steps<LoadResult> {
  const { fs, dir, segmentBytes } = options;
  if (options.create) fs.mkdir(dir);
  let sequences = findSegments(fs, dir);
  if (sequences.length === 0) {
    if (!options.create) throw new CoterieError('ERR_CORRUPT', { message: `there is no log in ${dir}` });
    createFirstSegment(fs, dir, Math.min(segmentBytes, firstSegmentBytes), { metadata: options.metadata });
    sequences = [1];
  }
  const loader = new Loader(options);
  for (const sequence of sequences) yield* loader.read(sequence, sequence === sequences.at(-1));
  const log = loader.finish();
  settle(fs, loader.last);
  removeLeftover(fs, dir);
  // The names may be in the page cache only: of a new log, or of a process that died between a rename and this.
  fs.syncDirectory(dir);
  return {
    log,
    lastIndex: loader.lastIndex,
    terms: loader.terms,
    entries: loader.entries(),
    writer: loader.writerInit(),
  };
}

function findSegments(fs: FileSystem, dir: string): number[] {
  const sequences = fs
    .readdir(dir)
    .map(sequenceOf)
    .filter((sequence) => sequence !== undefined);
  sequences.forEach((sequence, i) => {
    const expected = (sequences[0] as number) + i;
    if (sequence === expected) return;
    throw new CoterieError('ERR_CORRUPT', { message: `the log in ${dir} lacks segment ${segmentName(expected)}` });
  });
  return sequences;
}

class Loader {
  readonly #options: LoadOptions;
  readonly #replayed: ReplayedLog;
  readonly #segments: ReadSegment[] = [];
  readonly #places = new EntryPlaces();
  readonly #head: HeadState;
  #last: LastSegment | undefined;

  constructor(options: LoadOptions) {
    this.#options = options;
    this.#replayed = new ReplayedLog(options.group, options.keepEntries);
    this.#head = { metadata: options.metadata };
  }

  get last(): LastSegment {
    return this.#last as LastSegment;
  }

  get lastIndex(): number {
    return this.#replayed.lastIndex;
  }

  get terms(): ReplayedLog['terms'] {
    return this.#replayed.terms;
  }

  *read(sequence: number, last: boolean): Steps<void> {
    const path = `${this.#options.dir}/${segmentName(sequence)}`;
    const { fs } = this.#options;
    let file: FileHandle;
    try {
      file = fs.open(path, 'read');
    } catch (error) {
      // Windows lists a removed segment until another program has closed it. Only the oldest one is ever removed.
      if (systemErrorCode(error) === 'ENOENT' && this.#last === undefined && !last) return;
      throw error;
    }
    try {
      const bytes = segmentBytes(fs, file, path);
      const taker = new SegmentTaker({ path, sequence }, this.#replayed, this.#head, this.#places);
      const content = yield* readingSegment({ path, sequence, content: bytes, last }, taker);
      const before = this.#last?.content;
      if (before !== undefined && before.running !== content.carried)
        throw corrupt(path, 0, 'it does not follow the segment before it');
      if (!taker.identified) throw corrupt(path, 0, 'the head names no owner');
      const { end } = content;
      this.#last = { path, sequence, end, capacity: bytes.size, content, lastIndex: taker.lastIndex };
      this.#segments.push(this.#last);
    } finally {
      fs.close(file);
    }
  }

  finish(): LoadedLog {
    return this.#replayed.finish();
  }

  entries(): EntryReader {
    return new EntryReader(this.#options.fs, this.#segments, this.lastIndex, new EntryPlaces(this.#places.list));
  }

  writerInit(): WriterInit {
    const { sequence, capacity, content, lastIndex } = this.last;
    return {
      dir: this.#options.dir,
      segmentBytes: this.#options.segmentBytes,
      sequence,
      offset: content.end,
      capacity,
      headLength: content.headLength,
      running: content.running,
      lastIndex,
      head: this.#head,
      full: this.#segments.slice(0, -1).map((full): FullSegment => ({
        sequence: full.sequence,
        lastIndex: full.lastIndex,
        end: full.end,
      })),
      released: this.#replayed.start.index,
      places: this.#places.list,
    };
  }
}

/** What the records of one segment change, batch by batch. */
class SegmentTaker implements RecordTaker {
  /** The highest index of an entry in the segment. */
  lastIndex = 0;
  identified = false;
  readonly #path: string;
  readonly #sequence: number;
  readonly #log: ReplayedLog;
  readonly #head: HeadState;
  readonly #places: EntryPlaces;
  #changes: (() => void)[] = [];

  constructor(segment: Pick<ReadSegment, 'path' | 'sequence'>, log: ReplayedLog, head: HeadState, places: EntryPlaces) {
    this.#path = segment.path;
    this.#sequence = segment.sequence;
    this.#log = log;
    this.#head = head;
    this.#places = places;
  }

  record(type: number, payload: Uint8Array, view: DataView, at: number): void {
    const change = this.#log.decode(type, payload, view) ?? ((): never => this.#refuse(type));
    if (type !== recordTypes.entry) {
      const copy = payload.slice();
      this.#changes.push(() => {
        this.#takeState(type, copy);
        change();
        // Not at every snapshot mark, because one that a segment head repeats replaces no entries.
        if (this.#log.isEmpty) this.#places.clear();
      });
      return;
    }
    const index = view.byteLength < entryHeadBytes ? 0 : entryIndexAt(view, 0);
    this.#changes.push(() => {
      change();
      this.lastIndex = Math.max(this.lastIndex, index);
      this.#places.note(index, this.#sequence, at);
    });
  }

  batchEnd(): void {
    for (const change of this.#changes) change();
    this.#changes = [];
  }

  #takeState(type: number, payload: Uint8Array): void {
    if (type === recordTypes.metadata) {
      this.#checkOwner(payload);
      this.identified = true;
    } else if (type === recordTypes.hardState) this.#head.hardState = payload;
    else if (type === recordTypes.snapshot) this.#head.snapshot = payload;
    else if (type === recordTypes.release) this.#head.release = payload;
  }

  #checkOwner(found: Uint8Array): void {
    if (Buffer.compare(found, this.#head.metadata) === 0) return;
    throw new CoterieError('ERR_DATA_DIR_MISMATCH', {
      message: `log segment ${this.#path} belongs to another member or cluster`,
    });
  }

  #refuse(type: number): never {
    throw corrupt(this.#path, 0, `a record of type ${type} cannot be understood`);
  }
}

/** How much of the free space is cleared at a time. */
const clearBytes = 1024 * 1024;

/**
 * Makes the log's tail durable as it was read, and zeroes everything after it.
 *
 * What was written after the last known sync is written again, not only synced: after a sync that failed, the kernel
 * may hold pages that it takes for clean and that never reached the disk
 * (https://wiki.postgresql.org/wiki/Fsync_Errors). For the same reason it is checked again as it is read for that. What
 * is behind the end must not be found again by a later reader, past a hole (etcd issue #6378).
 */
function settle(fs: FileSystem, { path, sequence, content }: LastSegment): void {
  const { end, synced, used } = content;
  if (end === synced && used === end) return;
  const file = fs.open(path, 'write');
  try {
    const bytes = segmentBytes(fs, file, path);
    writeAgain(fs, file, { path, sequence, content: bytes }, synced, end);
    const behind = lastOfHeader(bytes, end, used);
    clear(fs, file, behind, used);
    clear(fs, file, end, behind);
    fs.datasync(file);
  } finally {
    fs.close(file);
  }
}

/**
 * Where zeroing a torn tail starts: at the last non-zero byte of its first header. If zeroing is interrupted, that
 * header then ends in zeros, which a reader treats as the end of the log. A header with only its front zeroed would
 * look like corruption.
 */
function lastOfHeader(bytes: SegmentBytes, end: number, used: number): number {
  const to = Math.min(end + headerBytes, used);
  const here = bytes.at(end, to);
  let last = Math.max(0, to - end - 1);
  while (last > 0 && bytes.bytes[here + last] === 0) last--;
  return end + last;
}

function clear(fs: FileSystem, file: FileHandle, from: number, to: number): void {
  const zeros = new Uint8Array(Math.max(0, Math.min(clearBytes, to - from)));
  for (let at = from; at < to; at += zeros.length) fs.write(file, zeros.subarray(0, to - at), at);
}

function writeAgain(
  fs: FileSystem,
  file: FileHandle,
  source: Parameters<typeof readAgain>[0],
  from: number,
  to: number,
): void {
  const { content } = source;
  for (const { at, next } of readAgain(source, from, to)) {
    const here = content.at(at, next);
    fs.write(file, content.bytes.subarray(here, here + next - at), at);
  }
}

function removeLeftover(fs: FileSystem, dir: string): void {
  const path = `${dir}/${nextSegmentName}`;
  if (fs.exists(path)) removeUnlessBusy(fs, path);
}
