import { CoterieError, invariant } from '@coterie/errors';
import { isBusy } from '@coterie/system';
import { removeUnlessBusy, type FileHandle, type FileSystem } from '../files/file-system.js';
import { EntryPlaces, type EntryPlace } from './entry-places.js';
import {
  batchEndFrom,
  headerBytes,
  lengthAt,
  recordBytes,
  recordTypes,
  sealRecord,
  segmentBytesMax,
  segmentBytesMin,
  segmentName,
  typeAt,
  viewOf,
} from './format.js';
import { readPage } from './page-reader.js';
import { decodeRelease, entryIndexAt, type LogPosition } from './payloads.js';
import { encodeHead, type HeadState } from './segment-head.js';
import { SegmentPreparer } from './segment-preparer.js';

/** A segment that is full, and the highest index of an entry in it (0: none). */
export interface FullSegment {
  readonly sequence: number;
  readonly lastIndex: number;
  /** Where its last batch ends. If omitted, the segment is never read back. */
  readonly end?: number;
}

/** The state from which writing resumes. It is structured-cloneable, because it is sent to the log's thread. */
export interface WriterInit {
  readonly dir: string;
  readonly segmentBytes: number;
  readonly sequence: number;
  /** Where the next record goes; everything before is durable, everything behind is zeros. */
  readonly offset: number;
  readonly capacity: number;
  /** The length of this segment's head. */
  readonly headLength: number;
  readonly running: number;
  readonly lastIndex: number;
  readonly head: HeadState;
  /** Oldest first. */
  readonly full: readonly FullSegment[];
  /** Entries up to here are not needed. */
  readonly released: number;
  /** The positions of existing entries. If omitted, those entries cannot be read back. */
  readonly places?: readonly EntryPlace[];
}

/**
 * What {@link SegmentWriter.maintain} says: call again when idle, nothing left to do, or call again later, because
 * the disk is full, no file descriptor is left or a file is busy.
 */
export type Maintenance = 'more' | 'done' | 'retry';

/** How long nothing more is tried after {@link SegmentWriter.maintain} said `retry`. */
export const outOfSpaceRetryMs = 1000;
/**
 * A new segment is this much larger than the last one until segmentBytes is reached, so that a small log stays small.
 * Only idle time pays for the growth: on a slow disk, four zeros for each byte would stall commits for seconds.
 */
const growthFactor = 4;
/**
 * On close, a fully released log starts a new segment of at most this fraction of segmentBytes, because the next start
 * reads the whole last segment, whatever it contains.
 */
const closedShare = 1 / 16;
/** How much of segmentBytes a segment grows before a busy file is tried again, so that commits do not pay for it. */
const busyGrowthShare = 1 / 16;
/** How much of a segment may be used before the next one is prepared. */
const prepareFrom = 1 / 8;

/**
 * Writes batches into segments: seals the records, cuts at the border of a batch, syncs, prepares the next segment,
 * removes old ones.
 *
 * Purely synchronous over a {@link FileSystem}; a runner decides when. After anything here threw the log must not be
 * written again: it is not known what reached the disk, and a second sync that succeeds proves nothing
 * (https://wiki.postgresql.org/wiki/Fsync_Errors).
 */
export class SegmentWriter {
  readonly #fs: FileSystem;
  readonly #dir: string;
  readonly #segmentBytes: number;
  readonly #preparer: SegmentPreparer;
  readonly #head: HeadState;
  readonly #full: FullSegment[];
  readonly #places: EntryPlaces;
  /** The directory, held open: its names have to be synced also when no file descriptor is left. */
  readonly #names: FileHandle | undefined;
  #file: FileHandle;
  #sequence: number;
  #capacity: number;
  #headLength: number;
  #offset: number;
  /** Bytes of this segment that are durable. */
  #synced: number;
  #running: number;
  #lastIndex: number;
  #releaseWritten: number;
  #released: number;
  #syncCount = 0;
  #outOfSpace = false;

  constructor(fs: FileSystem, init: WriterInit) {
    this.#fs = fs;
    this.#dir = init.dir;
    this.#segmentBytes = init.segmentBytes;
    this.#preparer = new SegmentPreparer(fs, init.dir, init.segmentBytes);
    this.#head = { ...init.head };
    this.#full = [...init.full];
    this.#places = new EntryPlaces(init.places);
    this.#sequence = init.sequence;
    this.#capacity = init.capacity;
    this.#headLength = init.headLength;
    this.#offset = this.#synced = init.offset;
    this.#running = init.running;
    this.#lastIndex = init.lastIndex;
    this.#releaseWritten = this.#released = init.released;
    this.#names = fs.openDirectory?.(init.dir);
    try {
      this.#file = fs.open(this.#pathOf(init.sequence), 'write');
    } catch (error) {
      if (this.#names !== undefined) fs.close(this.#names);
      throw error;
    }
  }

  /** Syncs of batches so far; those of preparing and removing segments are not counted. */
  get syncCount(): number {
    return this.#syncCount;
  }

  /** The disk had no space for the next segment. It is cleared automatically once there is space. */
  get outOfSpace(): boolean {
    return this.#outOfSpace;
  }

  /** Writes whole batches of unsealed records, in order; seals them in place. Not durable before {@link sync}. */
  write(region: Uint8Array): void {
    const view = viewOf(region);
    let from = 0;
    for (let at = 0; at < region.length;) {
      const end = batchEndFrom(view, at);
      if (!this.#fits(end - from)) {
        this.#put(region.subarray(from, at));
        from = at;
        // A batch is never split: a torn one could then reach back into a segment that is full. One larger than a whole
        // segment makes its segment larger.
        if (!this.#fits(end - from) && !this.#isEmpty()) this.#cut();
      }
      this.#sealBatch(region, view, at, end, this.#offset - from);
      at = end;
    }
    this.#put(region.subarray(from));
  }

  /** Makes everything written durable. */
  sync(): void {
    if (this.#synced === this.#offset) return;
    this.#fs.datasync(this.#file);
    this.#syncCount++;
    this.#synced = this.#offset;
    this.#released = this.#releaseWritten;
  }

  /**
   * Entries that were written, from one on; see {@link readPage}.
   *
   * @returns undefined where they were released
   * @throws CoterieError ERR_CORRUPT, Error as a file system throws it: the log can be written all the same
   */
  read(from: LogPosition, maxBytes: number): Uint8Array | undefined {
    const place = this.#places.of(from.index);
    if (place === undefined) return undefined;
    const segments = [...this.#full, { sequence: this.#sequence, end: this.#offset }]
      .filter(({ sequence }) => sequence >= place.sequence)
      .map(({ sequence, end = 0 }) => ({ path: this.#pathOf(sequence), sequence, end }));
    return readPage(this.#fs, place, segments, from, maxBytes);
  }

  /**
   * One step of the work that no batch waits for.
   * @param idle false: only what cannot wait, because otherwise the next cut would have to do it all at once
   */
  maintain(idle: boolean): Maintenance {
    // Removing comes first: it may be what makes room for preparing.
    const removing = idle && this.#removable(this.#releaseWritten);
    if (removing) {
      this.sync();
      if (this.#removeOldest()) return 'more';
    }
    if (!this.#mustPrepare(idle)) return removing ? 'retry' : 'done';
    const slice = this.#preparer.slice(this.#nextCapacity());
    this.#outOfSpace = slice === 'no-space';
    return slice === 'prepared' ? 'more' : 'retry';
  }

  /** Makes everything durable and closes the files. */
  close(): void {
    this.sync();
    this.#shrink();
    // A short-lived process may never have been idle.
    while (this.#removeOldest());
    this.#fs.close(this.#file);
    this.#preparer.discard();
    if (this.#names !== undefined) this.#fs.close(this.#names);
  }

  #fits(bytes: number): boolean {
    return this.#offset + bytes <= this.#capacity;
  }

  #isEmpty(): boolean {
    return this.#offset === this.#headLength;
  }

  #put(bytes: Uint8Array): void {
    if (bytes.length === 0) return;
    this.#fs.write(this.#file, bytes, this.#offset);
    this.#offset += bytes.length;
    this.#capacity = Math.max(this.#capacity, this.#offset);
  }

  #sealBatch(region: Uint8Array, view: DataView, start: number, end: number, base: number): void {
    for (let at = start; at < end; at += recordBytes(lengthAt(view, at))) {
      const place = { sequence: this.#sequence, offset: base + at };
      this.#running = sealRecord(region, view, at, place, this.#synced, this.#running);
      this.#note(region, view, at, place.offset);
    }
  }

  /** Records what segment heads repeat, and what decides when a segment can be removed. */
  #note(region: Uint8Array, view: DataView, at: number, offset: number): void {
    const payload = at + headerBytes;
    const type = typeAt(view, at);
    if (type === recordTypes.entry) {
      const index = entryIndexAt(view, payload);
      this.#lastIndex = Math.max(this.#lastIndex, index);
      this.#places.note(index, this.#sequence, offset);
      return;
    }
    const copy = region.slice(payload, payload + lengthAt(view, at));
    if (type === recordTypes.hardState) this.#head.hardState = copy;
    else if (type === recordTypes.snapshot) this.#head.snapshot = copy;
    else if (type === recordTypes.release) {
      this.#head.release = copy;
      this.#releaseWritten = Math.max(this.#releaseWritten, decodeRelease(view, payload)?.index ?? 0);
    }
  }

  /**
   * Goes on in a new segment. The old one is durable before the new one has its name, and the new one's head before it:
   * so damage in any but the last segment, or in a head, is never the work of a crash.
   *
   * While no file descriptor is left or the temporary file is busy, the old segment grows, as it does for a large
   * batch. Both conditions pass, and must not stop the log for good.
   */
  #cut(): void {
    if (!this.#preparer.ready && this.#preparer.slice(this.#nextCapacity()) === 'no-file') {
      if (this.#offset < segmentBytesMax) return;
      throw noFile(this.#preparer.path);
    }
    this.sync();
    this.#preparer.shorten(this.#capacity);
    while (!this.#preparer.ready) {
      const slice = this.#preparer.slice(this.#nextCapacity());
      if (slice === 'no-file') return;
      if (slice === 'no-space' && !this.#removeOldest()) throw fullDisk(this.#dir);
    }
    const { file, capacity } = this.#preparer.prepared;
    const sequence = this.#sequence + 1;
    const head = encodeHead(sequence, this.#running, this.#head);
    this.#fs.write(file, head.bytes, 0);
    this.#fs.datasync(file);
    try {
      this.#fs.rename(this.#preparer.path, this.#pathOf(sequence), 'fail');
    } catch (error) {
      if (!isBusy(error)) throw error;
      if (this.#offset >= segmentBytesMax) throw noFile(this.#preparer.path);
      // The next attempt's head may be shorter.
      this.#fs.write(file, new Uint8Array(head.bytes.length), 0);
      this.#capacity = this.#offset + Math.floor(this.#segmentBytes * busyGrowthShare);
      return;
    }
    this.#preparer.take();
    this.#syncNames();
    this.#fs.close(this.#file);
    this.#full.push({ sequence: this.#sequence, lastIndex: this.#lastIndex, end: this.#offset });
    invariant(this.#synced === this.#offset, 'a full segment is durable', { sequence: this.#sequence });

    this.#file = file;
    this.#sequence = sequence;
    this.#capacity = Math.max(capacity, head.bytes.length);
    this.#offset = this.#synced = this.#headLength = head.bytes.length;
    this.#running = head.running;
    this.#lastIndex = 0;
    this.#outOfSpace = false;
    // A log that is never idle would otherwise never free space. Two removals per new segment let it catch up.
    for (let i = 0; i < 2; i++) this.#removeOldest();
  }

  /** Leaves only a small segment if all entries are released. On a full disk, the existing segments are kept. */
  #shrink(): void {
    const capacity = Math.max(segmentBytesMin, Math.floor(this.#segmentBytes * closedShare));
    const needed = this.#lastIndex > this.#released || this.#full.some(({ lastIndex }) => lastIndex > this.#released);
    if (needed || this.#capacity <= capacity) return;
    this.#preparer.discard();
    while (!this.#preparer.ready) if (this.#preparer.slice(capacity) !== 'prepared') return;
    this.#cut();
  }

  #nextCapacity(): number {
    return Math.min(this.#segmentBytes, Math.max(segmentBytesMin, this.#capacity * growthFactor));
  }

  #mustPrepare(idle: boolean): boolean {
    // While the disk is full a busy log does not try again: it would fail after every batch.
    if (this.#preparer.ready || (this.#outOfSpace && !idle)) return false;
    const used = this.#offset / this.#capacity;
    if (used < prepareFrom) return false;
    // Spread over the rest of the segment, so that no commit waits for several slices.
    return idle || this.#preparer.filledBytes < (this.#capacity * (used - prepareFrom)) / (1 - prepareFrom);
  }

  #removable(released: number): boolean {
    const oldest = this.#full[0];
    return oldest !== undefined && oldest.lastIndex <= released;
  }

  /**
   * Removes the oldest segment if all its entries are released, durably before the next may go: a gap would look like a
   * loss. For that reason a busy segment also keeps all later ones.
   */
  #removeOldest(): boolean {
    if (!this.#removable(this.#released)) return false;
    const oldest = this.#full[0] as FullSegment;
    if (!removeUnlessBusy(this.#fs, this.#pathOf(oldest.sequence))) return false;
    this.#full.shift();
    this.#syncNames();
    this.#places.removed(oldest.sequence);
    return true;
  }

  #syncNames(): void {
    if (this.#names === undefined) this.#fs.syncDirectory(this.#dir);
    else this.#fs.sync(this.#names);
  }

  #pathOf(sequence: number): string {
    return `${this.#dir}/${segmentName(sequence)}`;
  }
}

function fullDisk(dir: string): Error {
  return new CoterieError('ERR_STORAGE', { message: `no space for the next segment of the log in ${dir}` });
}

function noFile(path: string): Error {
  const message = `cannot create ${path}: no file descriptor is left, or another program has that file open`;
  return new CoterieError('ERR_STORAGE', { message });
}

/** Creates the first segment of a new log, whole, under its name, which the caller makes durable. */
export function createFirstSegment(fs: FileSystem, dir: string, capacity: number, head: HeadState): void {
  const preparer = new SegmentPreparer(fs, dir, capacity);
  while (!preparer.ready) {
    const slice = preparer.slice(capacity);
    if (slice === 'no-space') throw fullDisk(dir);
    if (slice === 'no-file') throw noFile(preparer.path);
  }
  const { file } = preparer.take();
  fs.write(file, encodeHead(1, 0, head).bytes, 0);
  fs.datasync(file);
  fs.close(file);
  fs.rename(preparer.path, `${dir}/${segmentName(1)}`);
}
