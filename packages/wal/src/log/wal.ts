import { CoterieError, invariant } from '@coterie/errors';
import type { AppendBatch, Entry, LoadedLog, LogStorage } from '@coterie/raft';
import type { FileSystem } from '../files/file-system.js';
import { storageError } from '../files/storage-error.js';
import { segmentBytesMax, segmentBytesMin } from './format.js';
import { loadLog, type LoadResult } from './load-log.js';
import { decodePage } from './page-reader.js';
import {
  batchBytes,
  encodeBatch,
  encodeRelease,
  entryDataBytesMax,
  releaseBatchBytes,
  type LogPosition,
} from './payloads.js';
import { atOnce, withPauses, type Steps } from './steps.js';
import type { WalRunner } from './wal-runner.js';

/** The limit on pending bytes. Callers must stay well below it by watching {@link Wal.backlogBytes}. */
export const backlogBytesMax = 64 * 1024 * 1024;
/** Startup reads whole segments, so their released entries cost time too. */
const defaultSegmentBytes = 16 * 1024 * 1024;
const metadataBytesMax = 64 * 1024;

/** What a log is opened with. */
export interface WalOptions {
  /** A directory for the log alone. */
  readonly dir: string;
  readonly fs: FileSystem;
  /** A {@link ThreadWalRunner} or an `InlineWalRunner`, which must not be shared with another log. */
  readonly runner: WalRunner;
  /** Who owns this log; opaque, at most 64 KiB. A log of another owner is refused. */
  readonly metadata: Uint8Array;
  /** Size of a segment, 4 KiB to 1 GiB. Default: 16 MiB. */
  readonly segmentBytes?: number;
  /** The raft group, an unsigned 32-bit integer. Default: 0. */
  readonly group?: number;
  /** Whether to create a missing log. If false, a missing log is ERR_CORRUPT. Default: true. */
  readonly create?: boolean;
}

/** A log whose entries are read when they are needed. */
export interface LogToReplay {
  /** The last entry before the log's first. */
  readonly start: LogPosition;
  /** The index of the last entry, or that of `start` if the log is empty. */
  readonly lastIndex: number;
  /** The entries after an index, up to the last one. Read them before appending anything. */
  behind(index: number): Generator<Entry, void>;
}

/** A log whose tail is read once the state machine's applied index is known. */
export interface LogToResume {
  /** The last entry before the log's first. */
  readonly start: LogPosition;
  readonly lastIndex: number;
  /** Undefined for an index outside the log. */
  termAt(index: number): number | undefined;
  /** The log for a state machine that holds everything up to `applied`. */
  from(applied: number): Promise<LoadedLog>;
}

type Done = (error?: Error) => void;
type EntriesRead = Parameters<NonNullable<LogStorage['read']>>[2];

interface Batch {
  readonly bytes: number;
  readonly encode: (into: Uint8Array, view: DataView) => void;
  readonly done: Done;
}

/**
 * The log on disk: entries, hard states and snapshot marks in one ordered stream of checksummed segments, with group
 * commit.
 *
 * While one group of batches is being synced the next one gathers; there is no timer. A batch counts whole or not at
 * all after a crash. After the first error nothing more is accepted (fail-stop). `docs/reference/file-formats.md`
 * describes the files.
 */
export class Wal implements LogStorage {
  readonly #options: WalOptions;
  readonly #runner: WalRunner;
  readonly #group: number;
  /** Batches submitted to the runner, in order. */
  #published: Batch[] = [];
  /** Batches that the runner has no room for yet, in order. */
  #waiting: Batch[] = [];
  #backlogBytes = 0;
  #released = 0;
  #loaded = false;
  #error: Error | undefined;
  #closing: Promise<void> | undefined;
  #drained: (() => void) | undefined;

  private constructor(options: WalOptions) {
    this.#options = options;
    this.#runner = options.runner;
    this.#group = options.group ?? 0;
    if (options.runner.read !== undefined) this.read = (from, maxBytes, done) => this.#read(from, maxBytes, done);
  }

  /** Touches no file yet. @throws CoterieError ERR_INVALID_ARGUMENT */
  static open(options: WalOptions): Wal {
    const { metadata, segmentBytes = defaultSegmentBytes, group = 0 } = options;
    const sized = Number.isInteger(segmentBytes) && segmentBytes >= segmentBytesMin && segmentBytes <= segmentBytesMax;
    if (!sized) throw invalid('segmentBytes', `${segmentBytes} is not an integer from 4 KiB to 1 GiB`);
    if (group !== group >>> 0) throw invalid('group', `${group} is not an unsigned 32-bit integer`);
    if (metadata.length > metadataBytesMax) throw invalid('metadata', 'it is longer than 64 KiB');
    return new Wal({ ...options, segmentBytes, group });
  }

  /** @throws CoterieError ERR_CORRUPT, ERR_STORAGE; ERR_DATA_DIR_MISMATCH for the log of another owner */
  load(): LoadedLog {
    return this.#load(true).log;
  }

  /**
   * As {@link load}, for a log of which every entry is committed and is applied once: checks all of it without keeping
   * it, and reads the entries again one by one as they are asked for.
   *
   * @throws CoterieError as load; reading entries throws ERR_CORRUPT and ERR_STORAGE
   */
  loadToReplay(): LogToReplay {
    const { log, lastIndex, entries } = this.#load(false);
    return { start: log.start, lastIndex, behind: (index) => this.#reading(entries.behind(index)) };
  }

  /**
   * Like {@link load}, for a member whose state machine has applied most of the log. It validates the whole log, but
   * loads only the requested tail. Request that once, before appending anything.
   *
   * @param pause called every few milliseconds, so that the application keeps running
   * @throws CoterieError as load
   */
  readonly loadEnd: (pause: () => Promise<void>) => Promise<LogToResume> = async (pause) => {
    const { log, lastIndex, terms, entries } = await this.#readable(withPauses(this.#loading(false), pause));
    const termAt = (index: number): number | undefined =>
      index > lastIndex || index < log.start.index ? undefined : terms.findLast(({ from }) => from <= index)?.term;
    return {
      start: log.start,
      lastIndex,
      termAt: (index) => (index === log.start.index ? log.start.term : termAt(index)),
      from: async (applied) => {
        const last = Math.min(Math.max(applied - 1, log.start.index), lastIndex);
        const end = { ...log, entries: await this.#readable(withPauses(entries.end(last), pause)) };
        return last === log.start.index ? end : { ...end, front: { last, terms, weights: entries.weights } };
      },
    };
  };

  #load(keepEntries: boolean): LoadResult {
    try {
      return atOnce(this.#loading(keepEntries));
    } catch (error) {
      throw (this.#error = this.#unreadable(error));
    }
  }

  *#loading(keepEntries: boolean): Steps<LoadResult> {
    invariant(!this.#loaded && this.#closing === undefined, 'a log is loaded once');
    this.#loaded = true;
    const { dir, fs, metadata, segmentBytes = defaultSegmentBytes, create = true } = this.#options;
    const found = yield* loadLog({ dir, fs, metadata, segmentBytes, group: this.#group, create, keepEntries });
    this.#released = found.log.start.index;
    this.#runner.start(found.writer, {
      completed: (batches) => this.#complete(batches),
      failed: (error) => this.#fail(error),
    });
    return found;
  }

  async #readable<T>(reading: Promise<T>): Promise<T> {
    try {
      return await reading;
    } catch (error) {
      throw (this.#error = this.#unreadable(error));
    }
  }

  *#reading(entries: Iterable<Entry>): Generator<Entry, void> {
    try {
      yield* entries;
    } catch (error) {
      throw this.#unreadable(error);
    }
  }

  #unreadable(error: unknown): Error {
    return storageError(`the log in ${this.#options.dir} cannot be read`, error);
  }

  /**
   * Beyond the contract: throws before anything is taken when an entry is larger than `entryDataBytesMax`.
   *
   * @throws CoterieError ERR_TOO_LARGE
   */
  append(batch: AppendBatch, done: Done): void {
    invariant(this.#loaded, 'a log is loaded before it is written');
    if (batch.entries.some(({ data }) => data.length > entryDataBytesMax)) {
      throw new CoterieError('ERR_TOO_LARGE', {
        message: 'an entry is too large for the log',
        limit: entryDataBytesMax,
      });
    }
    const refusal = this.#error ?? (this.#closing === undefined ? undefined : closed());
    if (refusal !== undefined) {
      queueMicrotask(() => done(refusal));
      return;
    }
    const bytes = batchBytes(batch);
    const fits = this.#backlogBytes === 0 || this.#backlogBytes + bytes <= backlogBytesMax;
    invariant(fits, 'the backlog of the log is bounded', { backlogBytes: this.#backlogBytes, bytes });
    this.#submit({ bytes, encode: (into, view) => encodeBatch(batch, this.#group, into, view), done });
  }

  release(through: LogPosition): void {
    if (this.#error !== undefined || this.#closing !== undefined || through.index <= this.#released) return;
    this.#released = through.index;
    const encode = (_into: Uint8Array, view: DataView): void => encodeRelease(through, this.#group, view);
    this.#submit({ bytes: releaseBatchBytes, encode, done: () => undefined });
  }

  /** Undefined if {@link WalOptions.runner} cannot read entries back. */
  readonly read?: NonNullable<LogStorage['read']>;

  get syncCount(): number {
    return this.#runner.syncCount;
  }

  /** The bytes of pending appends. Refuse proposals before this approaches `backlogBytesMax`. */
  get backlogBytes(): number {
    return this.#backlogBytes;
  }

  /**
   * The disk had no room to prepare the next segment: refuse proposals with ERR_NO_SPACE, or the log fails when it
   * needs it.
   */
  get outOfSpace(): boolean {
    return this.#runner.outOfSpace;
  }

  /** Waits for the disk without limit; {@link abandon} cuts that short. */
  close(): Promise<void> {
    this.#closing ??= this.#close();
    return this.#closing;
  }

  /**
   * Gives up at once: what is not done fails with ERR_CLOSED, its outcome unknown. For a disk that is stuck, or a
   * process that "died".
   */
  abandon(): void {
    this.#runner.abandon();
    this.#fail(new CoterieError('ERR_CLOSED', { message: 'the log was abandoned', outcome: 'unknown' }));
  }

  async #close(): Promise<void> {
    if (this.#published.length > 0) await new Promise<void>((resolve) => (this.#drained = resolve));
    this.#error ??= closed();
    if (this.#loaded) await this.#runner.close();
  }

  #read(from: LogPosition, maxBytes: number, done: EntriesRead): void {
    const what = `the log in ${this.#options.dir} cannot be read back`;
    this.#runner.read!(from, maxBytes, (error, page) => {
      if (error === undefined) done(undefined, page === undefined ? [] : decodePage(page));
      else done(storageError(what, error), []);
    });
  }

  #submit(batch: Batch): void {
    this.#backlogBytes += batch.bytes;
    this.#waiting.push(batch);
    // Queued if other batches are waiting or the runner has no space.
    if (this.#waiting.length === 1) this.#publish();
  }

  #publish(): void {
    let published = 0;
    for (const batch of this.#waiting) {
      const room = this.#runner.reserve(batch.bytes);
      if (room === undefined) break;
      batch.encode(room.bytes, room.view);
      this.#runner.publish();
      this.#published.push(batch);
      published++;
    }
    this.#waiting.splice(0, published);
  }

  #complete(batches: number): void {
    if (this.#error !== undefined) return;
    const completed = this.#published.splice(0, batches);
    invariant(completed.length === batches, 'only published batches complete', { batches });
    for (const { bytes } of completed) this.#backlogBytes -= bytes;
    // Refill the runner before running the callbacks of the completed batches.
    this.#publish();
    settleAll(completed, undefined);
    this.#wakeCloser();
  }

  #fail(error: Error): void {
    if (this.#error !== undefined) return;
    this.#error = error;
    const failed = [...this.#published, ...this.#waiting];
    this.#published = [];
    this.#waiting = [];
    this.#backlogBytes = 0;
    settleAll(failed, error);
    this.#wakeCloser();
  }

  #wakeCloser(): void {
    if (this.#published.length === 0) this.#drained?.();
  }
}

/** Every batch's callback runs, even if an earlier one throws. */
function settleAll(batches: readonly Batch[], error: Error | undefined): void {
  let thrown: { readonly error: unknown } | undefined;
  for (const { done } of batches) {
    try {
      if (error === undefined) done();
      else done(error);
    } catch (caught) {
      thrown ??= { error: caught };
    }
  }
  if (thrown !== undefined) throw thrown.error;
}

function closed(): Error {
  return new CoterieError('ERR_CLOSED', { message: 'the log is closed' });
}

function invalid(argument: string, message: string): Error {
  return new CoterieError('ERR_INVALID_ARGUMENT', { message: `${argument}: ${message}`, argument });
}
