import { CoterieError, hasCode } from '@coterie/errors';
import { decodeRecord } from '../memory/record-codec.js';
import type { OrderedEntry } from '../ordered/ordered-store.js';
import type { StoreCounters } from '../store-statistics.js';
import { storedEnd, storedKey, userKey } from '../memory/stored-keys.js';
import type { BinaryKey, KeyRange } from '@coterie/kv/commands';
import type { KeyedRecord, KeyRecord } from '../types.js';
import { DeletedRuns } from './deleted-runs.js';
import { imagePages, restoreValues, type ImageSource } from './image-reads.js';
import { getValues } from './spill.js';

/** A walk over the records of an image. An empty page is the end. */
export interface RecordCursor {
  next(): Promise<readonly KeyedRecord[]>;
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
  readonly deletedRuns = new DeletedRuns();
  readonly #source: ImageSource;
  readonly #counters: StoreCounters;
  readonly #freed: () => void;
  readonly #onDamage: (error: Error) => void;
  #holders = 1;

  /**
   * @param freed called when the last holder releases the image
   * @param damaged called when a read finds damage; the reader gets the error too
   */
  constructor(source: ImageSource, counters: StoreCounters, freed: () => void, damaged: (error: Error) => void) {
    this.#source = source;
    this.#counters = counters;
    this.#freed = freed;
    this.#onDamage = damaged;
  }

  hold(): void {
    this.#holders++;
  }

  release(): void {
    if (--this.#holders === 0) this.#freed();
  }

  /** Reports damage that only a full scan can detect. @returns the error */
  damaged(error: CoterieError): CoterieError {
    this.#onDamage(error);
    return error;
  }

  /** Only for the current image. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  getSync(key: BinaryKey): KeyRecord | undefined {
    this.#counters.diskReads++;
    return this.#checked(undefined, () => decodeValue(key, this.#source.store.getSync(storedKey(key), undefined)));
  }

  /** @throws CoterieError ERR_CORRUPT, ERR_STORAGE, ERR_CLOSED, ERR_OVERLOADED */
  async getMany(keys: readonly BinaryKey[]): Promise<readonly (KeyRecord | undefined)[]> {
    this.hold();
    this.#counters.diskReads += keys.length;
    const stored = keys.map(storedKey);
    let values: readonly (Uint8Array | undefined)[] = [];
    let fault: Error | undefined;
    try {
      values = await getValues(this.#source.store, stored);
      const spill = this.#source.spill();
      if (spill !== undefined) values = await restoreValues(spill, this.#source.number, stored, values);
    } catch (error) {
      fault = error as Error;
    }
    fault = this.#explained(fault);
    this.release();
    return this.#checked(fault, () => keys.map((key, at) => decodeValue(key, values[at])));
  }

  iterate(range: KeyRange, reverse: boolean, pageBytes: number, pageRecords?: number): RecordCursor {
    this.hold();
    const [start, end] = [storedKey(range.start), storedEnd(range.end)];
    const pages = imagePages(this.#source, { start, end, reverse, pageBytes, pageRecords });
    let open = true;
    // Kept, because a generator that has thrown would report the end of the range.
    let fault: Error | undefined;
    return {
      next: async () => {
        const page = await pages.next().catch((error: unknown) => {
          fault = error as Error;
        });
        fault = open ? this.#explained(fault) : new CoterieError('ERR_CLOSED', { message: 'the cursor is closed' });
        return this.#checked(fault, () => (page?.value ?? []).map(decodeEntry));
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

  /** Throws the fault of a read, or decodes its result. Damage found either way is also reported to the store. */
  #checked<T>(fault: Error | undefined, decode: () => T): T {
    try {
      if (fault !== undefined) throw fault;
      return decode();
    } catch (error) {
      if (hasCode(error, 'ERR_CORRUPT')) this.damaged(error);
      throw error;
    }
  }
}

function decodeValue(key: BinaryKey, bytes: Uint8Array | undefined): KeyRecord | undefined {
  return bytes === undefined ? undefined : decodeRecord(key, bytes);
}

function decodeEntry([stored, bytes]: OrderedEntry): KeyedRecord {
  const key = userKey(stored);
  return { key, record: decodeRecord(key, bytes) };
}
