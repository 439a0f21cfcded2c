/**
 * A key of an ordered store: a string with one character up to U+00FF per byte, ordered by character. The store adds a
 * prefix to separate user keys from its own records: see `stored-keys.ts`.
 */
export type OrderedKey = string;

/** One record as it is read in order. */
export type OrderedEntry = readonly [key: OrderedKey, value: Uint8Array];

/** The contents at one moment. It must be released before the next batch is written: see `SnapshotFence`. */
export interface OrderedSnapshot {
  /** Idempotent. Reads that began before may still complete. */
  release(): void;
}

/** What a cursor walks over. */
export interface OrderedRange {
  readonly start: OrderedKey;
  /** Exclusive. */
  readonly end: OrderedKey;
  readonly reverse: boolean;
  /** The approximate size of a page. A page has at least one record. */
  readonly pageBytes: number;
  /** The maximum number of records of the first page. The default depends on the store. */
  readonly pageRecords?: number | undefined;
  /** Without it, each page shows the contents at the time it is read. */
  readonly snapshot?: OrderedSnapshot | undefined;
}

/** Reads a range one page at a time, on demand. */
export interface OrderedCursor {
  /** The next page in order; an empty one is the end. One call at a time. */
  next(done: (error: Error | undefined, page: readonly OrderedEntry[]) => void): void;
  /** Idempotent. A pending `next` may still complete. */
  close(): void;
}

/** Changes that become visible and durable atomically. A batch may be filled over many event-loop iterations. */
export interface OrderedBatch {
  /** Copies the value. */
  put(key: OrderedKey, value: Uint8Array): void;
  delete(key: OrderedKey): void;
  /**
   * With `sync` the batch is durable when `done` is called without an error; without it a crash may lose it and keep a
   * later one. Batches are written one at a time. Asserts that no {@link OrderedSnapshot} is held.
   */
  write(options: { readonly sync: boolean }, done: (error: Error | undefined) => void): void;
  /** Instead of `write`. */
  discard(): void;
}

/** What one step of a {@link FileWalk} read. */
export interface FileStep {
  readonly bytes: number;
  /** The bytes left to read; 0 at the end. */
  readonly left: number;
}

/** Verifies the files of an open store. */
export interface FileWalk {
  /**
   * Reads the next piece of a file, through the file system, and checks it. One call at a time.
   *
   * @throws CoterieError ERR_CORRUPT when it is damaged or cannot be read; ERR_STORAGE
   */
  next(): Promise<FileStep>;
}

/** The garbage that one sampled key stands for. */
export const sampledBytes = 64 * 1024;

/** What the owner of an ordered store knows about its garbage, as of a checkpoint. */
export interface Garbage {
  /** About the size of the files without any. */
  readonly liveBytes: number;
  /** A sample of the keys that the checkpoint has deleted. */
  readonly deleted: readonly OrderedKey[];
  /** Whether the disk has space for a compaction now. */
  readonly hasSpace: () => Promise<boolean>;
}

/**
 * An ordered map on disk.
 *
 * It uses callbacks instead of promises, so that the simulator decides when an operation completes. `done` is called
 * exactly once, never synchronously. Errors are CoterieErrors: ERR_CORRUPT for damage that the store detected,
 * ERR_STORAGE for other faults, ERR_CLOSED after `close`. The caller verifies the records' checksums.
 */
export interface OrderedStore {
  snapshot(): OrderedSnapshot;
  /** @throws CoterieError */
  getSync(key: OrderedKey, snapshot: OrderedSnapshot | undefined): Uint8Array | undefined;
  /** The values in the order of `keys`, undefined where there is none. */
  getMany(
    keys: readonly OrderedKey[],
    snapshot: OrderedSnapshot | undefined,
    done: (error: Error | undefined, values: readonly (Uint8Array | undefined)[]) => void,
  ): void;
  iterate(range: OrderedRange): OrderedCursor;
  batch(): OrderedBatch;
  /** The temporary disk space that compaction may need after `newBytes` are written. Without this method: none. */
  mergeBytes?(newBytes: number): Promise<number>;
  /** Frees the space of deleted records in the background, if that is due. It changes no contents. */
  reclaim?(garbage: Garbage): void;
  /**
   * Starts the store's own journals anew if they have grown by so much. No batch or snapshot may be open.
   *
   * @throws CoterieError ERR_STORAGE, ERR_CORRUPT; the store is then unusable
   */
  trimJournals?(growthBytes: number, hasSpace: Garbage['hasSpace']): Promise<void>;
  /** Sets how reads and batches wait for a file descriptor. By default, reads wait a minute and batches fail. */
  retryWith?(retry: <T>(act: () => Promise<T>) => Promise<T>): void;
  /** Set while the store is reopened. Asynchronous reads wait for it, and callers of `getSync` must. */
  readonly unavailable?: Promise<void> | undefined;
  /** Rises as the work behind `unavailable` makes progress. */
  readonly reopenSteps?: number;
  /** The memory of its buffers. */
  memoryBytes?(): number;
  /** Absent if the store has no files. */
  files?(): FileWalk;
  /** Waits for pending operations. Idempotent; a second call completes with the first. */
  close(done: (error: Error | undefined) => void): void;
}

/** Opens and removes ordered stores, one per directory. */
export interface OrderedStores {
  /**
   * Opens or creates the store in a directory.
   *
   * @param checkInPlace throws if the path no longer leads to this store. Called before each step that may change files
   * @throws CoterieError ERR_DATA_DIR_IN_USE, ERR_CORRUPT, ERR_STORAGE
   */
  open(
    directory: string,
    writeBufferBytes?: number,
    checkInPlace?: () => void,
    tableCopyBytes?: number,
  ): Promise<OrderedStore>;
  /** A variant that checks more before opening, for a directory that was not closed cleanly. */
  readonly afterCrash?: OrderedStores;
  /**
   * Removes a directory with all its files and closed stores. Succeeds if it does not exist.
   *
   * @param optional the caller can continue without the removal, so busy files are waited for only briefly
   */
  destroy(directory: string, optional?: 'optional'): Promise<void>;
}
