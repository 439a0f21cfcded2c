import { CoterieError } from '@coterie/errors';
import { decodeRecord } from '../memory/record-codec.js';
import type { OrderedEntry } from '../ordered/ordered-store.js';
import type { StoreCounters } from '../store-statistics.js';
import { storedEnd, storedKey, userKey } from '../memory/stored-keys.js';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord } from '../types.js';
import { imagePages, restoreValues, type ImageSource } from './image-reads.js';

/** Records of one page, and what went wrong instead. */
export type RecordPage = (error: Error | undefined, page: readonly KeyedRecord[]) => void;

/** A walk over the records of an image. An empty page is the end. */
export interface RecordCursor {
  next(done: RecordPage): void;
  close(): void;
}

/**
 * The keys on disk at one moment, whatever later checkpoints write. Every read of the disk goes through an image, and
 * every record is checked here.
 *
 * The exception is the image that begins when a memtable is frozen: a key of that memtable may have its old or its new
 * value in it. Its readers look in the frozen memtable first, so they never use that value, and a checkpoint need not
 * preserve anything for them.
 */
export class DiskImage {
  readonly #source: ImageSource;
  readonly #counters: StoreCounters;
  readonly #freed: () => void;
  readonly #tellDamage: (error: Error) => void;
  #holders = 1;

  /**
   * @param freed called when nobody holds the image any more
   * @param damaged told of damage that a read has found, beside whoever reads
   */
  constructor(source: ImageSource, counters: StoreCounters, freed: () => void, damaged: (error: Error) => void) {
    this.#source = source;
    this.#counters = counters;
    this.#freed = freed;
    this.#tellDamage = damaged;
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    if (--this.#holders === 0) this.#freed();
  }

  /** For damage that only somebody sees who has read all of it. @returns the error */
  damaged(error: CoterieError): CoterieError {
    this.#tellDamage(error);
    return error;
  }

  /** Only for the current image. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  getSync(key: BinaryKey): KeyRecord | undefined {
    this.#counters.diskReads++;
    try {
      const bytes = this.#source.store.getSync(storedKey(key), undefined);
      return bytes === undefined ? undefined : decodeRecord(key, bytes);
    } catch (error) {
      this.#report(error);
      throw error;
    }
  }

  getMany(
    keys: readonly BinaryKey[],
    done: (error: Error | undefined, records: readonly (KeyRecord | undefined)[]) => void,
  ): void {
    this.hold();
    this.#counters.diskReads += keys.length;
    const stored = keys.map(storedKey);
    const answer = (fault: Error | undefined, values: readonly (Uint8Array | undefined)[]): void => {
      const error = this.#explained(fault);
      this.release();
      this.#answer(
        error,
        () => values.map((bytes, at) => (bytes === undefined ? bytes : decodeRecord(keys[at] as BinaryKey, bytes))),
        done,
      );
    };
    this.#source.store.getMany(stored, undefined, (fault, values) => {
      const spill = fault === undefined ? this.#source.spill() : undefined;
      if (spill === undefined) answer(fault, values);
      else {
        restoreValues(spill, this.#source.number, stored, values).then(
          (restored) => answer(undefined, restored),
          (failure: unknown) => answer(failure as Error, []),
        );
      }
    });
  }

  iterate(range: KeyRange, reverse: boolean, pageBytes: number, pageRecords?: number): RecordCursor {
    this.hold();
    const [start, end] = [storedKey(range.start), storedEnd(range.end)];
    const pages = imagePages(this.#source, { start, end, reverse, pageBytes, pageRecords });
    let open = true;
    // Kept, because a generator that has thrown would report the end of the range.
    let fault: Error | undefined;
    const answer = (page: readonly OrderedEntry[], done: RecordPage): void => {
      fault = open ? this.#explained(fault) : new CoterieError('ERR_CLOSED', { message: 'the cursor is closed' });
      this.#answer(fault, () => page.map(([stored, bytes]) => decodeEntry(stored, bytes)), done);
    };
    return {
      next: (done) => {
        pages.next().then(
          ({ value }) => answer(value ?? [], done),
          (error: unknown) => {
            fault = error as Error;
            answer([], done);
          },
        );
      },
      close: () => {
        if (!open) return;
        open = false;
        void pages.return();
        this.release();
      },
    };
  }

  /** If the image has lost its before-images, that is the reason, whatever the read returned. */
  #explained(fault: Error | undefined): Error | undefined {
    return this.#source.lost() ?? fault;
  }

  /** Damage found while decoding is an answer like any other fault: nothing is thrown into the caller of a callback. */
  #answer<T>(
    fault: Error | undefined,
    decode: () => readonly T[],
    done: (error: Error | undefined, items: readonly T[]) => void,
  ): void {
    let items: readonly T[];
    try {
      if (fault !== undefined) throw fault;
      items = decode();
    } catch (error) {
      this.#report(error);
      done(error as Error, []);
      return;
    }
    done(undefined, items);
  }

  #report(error: unknown): void {
    if (error instanceof CoterieError && error.code === 'ERR_CORRUPT') this.damaged(error);
  }
}

function decodeEntry(stored: string, bytes: Uint8Array): KeyedRecord {
  const key = userKey(stored);
  return { key, record: decodeRecord(key, bytes) };
}
