import { isBusy } from '@coterie/system';
import { isOutOfDescriptors, isOutOfSpace } from '../files/storage-error.js';
import { removeUnlessBusy, type FileHandle, type FileSystem } from '../files/file-system.js';
import { nextSegmentName } from './format.js';

/**
 * How much is zero-filled at a time: a commit that arrives meanwhile waits for one slice at the most.
 *
 * On a busy disk a sync that grows a file took 3.8 ms for 64 KiB, 3.7 for 1 MiB, 4.4 for 2 and 7.1 for 4; on a quiet
 * one 0.3, 0.9, 2.0 and 3.1 ms.
 */
const sliceBytes = 1024 * 1024;

/** A zero-filled, synced file that still has its temporary name. */
export interface PreparedSegment {
  readonly file: FileHandle;
  readonly capacity: number;
}

/**
 * What became of one slice. `no-space`: everything prepared was given back. `no-file`: nothing was begun, because no
 * file descriptor is left or another program has the previous temporary file open.
 */
export type Slice = 'prepared' | 'no-space' | 'no-file';

/**
 * Fills the next segment with zeros, slice by slice, while the current one is being written.
 *
 * A sync into space that is allocated and written already is markedly cheaper than one that grows the file, because it
 * has no metadata to write; and a full disk is noticed here, a segment before the log would need the space.
 */
export class SegmentPreparer {
  readonly #fs: FileSystem;
  readonly path: string;
  readonly #zeros: Uint8Array;
  #file: FileHandle | undefined;
  #filled = 0;
  #capacity = 0;

  constructor(fs: FileSystem, dir: string, segmentBytes: number) {
    this.#fs = fs;
    this.path = `${dir}/${nextSegmentName}`;
    this.#zeros = new Uint8Array(Math.min(sliceBytes, segmentBytes));
  }

  get filledBytes(): number {
    return this.#filled;
  }

  get ready(): boolean {
    return this.#capacity > 0 && this.#filled === this.#capacity;
  }

  /** Prepares one more slice of a segment of `capacity` bytes (fixed by the first call). */
  slice(capacity: number): Slice {
    if (this.#file === undefined) {
      if (this.#fs.exists(this.path) && !removeUnlessBusy(this.#fs, this.path)) return 'no-file';
      try {
        this.#file = this.#fs.open(this.path, 'create', 'fail');
      } catch (error) {
        if (!isOutOfDescriptors(error) && !isBusy(error)) throw error;
        return 'no-file';
      }
      this.#capacity = capacity;
    }
    const count = Math.min(this.#zeros.length, this.#capacity - this.#filled);
    try {
      this.#fs.write(this.#file, this.#zeros.subarray(0, count), this.#filled);
      // Every slice by itself: a sync of the whole at the end would hold up the commits behind it.
      this.#fs.datasync(this.#file);
    } catch (error) {
      if (!isOutOfSpace(error)) throw error;
      this.discard();
      return 'no-space';
    }
    this.#filled += count;
    return 'prepared';
  }

  /** Ends the segment that is being prepared at `capacity` bytes, or where it is if that is further. */
  shorten(capacity: number): void {
    this.#capacity = Math.max(this.#filled, Math.min(this.#capacity, capacity));
  }

  /** The finished file. */
  get prepared(): PreparedSegment {
    return { file: this.#file as FileHandle, capacity: this.#capacity };
  }

  /** Hands over the finished file. */
  take(): PreparedSegment {
    const { prepared } = this;
    this.#forget();
    return prepared;
  }

  discard(): void {
    if (this.#file === undefined) return;
    this.#fs.close(this.#file);
    this.#forget();
    removeUnlessBusy(this.#fs, this.path);
  }

  #forget(): void {
    this.#file = undefined;
    this.#filled = this.#capacity = 0;
  }
}
