import { isBusy } from '@coterie/system';
import { type BackgroundFiles, type FileHandle, storageError, systemErrorCode } from '@coterie/wal';
import { completion } from '../completion.js';
import { changesBefore, type EventPosition, type RunPart } from './change-run.js';
import { segmentName, type HistoryManifest, type HistorySegment } from './manifest.js';

/** The file being appended to. Its end may not be referenced by a checkpoint yet. */
interface OpenSegment {
  readonly file: FileHandle;
  readonly segment: HistorySegment;
}

/**
 * Appends changes to history files, and makes them durable before a checkpoint references them.
 *
 * It never appends to a file of an earlier process, which may end in a torn write.
 */
export class HistoryWriter {
  readonly #files: BackgroundFiles;
  readonly #directory: string;
  readonly #segmentBytes: number;
  readonly #sliceBytes: number;
  #open: OpenSegment | undefined;
  /** Frames for the open segment that are not written yet. */
  #gathered: Uint8Array[] = [];
  #gatheredBytes = 0;
  /** Writes are sequential, so they reuse one buffer. Otherwise each would leave half a megabyte of garbage. */
  #space = Buffer.alloc(0);
  /** The last revision with gathered frames. */
  #gatheredRevision = 0;
  #nextOrdinal: number;
  #steps = 0;
  /** All segments except the open one. */
  #finished: HistorySegment[];

  constructor(
    files: BackgroundFiles,
    directory: string,
    manifest: HistoryManifest,
    limits: { readonly segmentBytes: number; readonly sliceBytes: number },
  ) {
    this.#files = files;
    this.#directory = directory;
    this.#segmentBytes = limits.segmentBytes;
    this.#sliceBytes = limits.sliceBytes;
    this.#nextOrdinal = manifest.nextOrdinal;
    this.#finished = [...manifest.segments];
  }

  /** The files as the last append left them. A checkpoint may reference fewer. */
  get segments(): readonly HistorySegment[] {
    return this.#finished.concat(this.#open?.segment ?? []);
  }

  /** The number of completed writes and syncs. */
  get steps(): number {
    return this.#steps;
  }

  /**
   * Appends and syncs the changes from revision `keepFrom` on. One call at a time.
   *
   * @param slices how many slices go into one write; default one
   * @returns the files that hold the history from `keepFrom` on
   * @throws CoterieError ERR_STORAGE; call `rollBack` before the next append
   */
  async append(runs: readonly RunPart[], keepFrom: number, slices: () => number = () => 1): Promise<HistoryManifest> {
    // Compacted files are dropped first, because the last checkpoint may have deleted them already.
    this.#finished = this.#finished.filter(({ lastRevision }) => lastRevision >= keepFrom);
    if (this.#open !== undefined && this.#open.segment.lastRevision < keepFrom) await this.close();
    try {
      await this.#write(runs, keepFrom, slices);
    } catch (error) {
      throw storageError('cannot write the history', error);
    }
    return { nextOrdinal: this.#nextOrdinal, segments: this.segments };
  }

  /**
   * Returns to a durable checkpoint's manifest, and deletes later files to free their space.
   *
   * The referenced bytes were synced for that checkpoint. The files are never appended to or synced again, because
   * their state on disk is unknown after a failed sync.
   *
   * @throws CoterieError ERR_STORAGE
   */
  async rollBack(manifest: HistoryManifest): Promise<void> {
    const named = new Set(manifest.segments.map(({ ordinal }) => ordinal));
    const written = this.segments;
    await this.close();
    this.#finished = [...manifest.segments];
    for (const { ordinal } of written) {
      if (named.has(ordinal)) continue;
      try {
        await completion<undefined>((done) => {
          this.#files.unlink(`${this.#directory}/${segmentName(ordinal)}`, done);
        });
      } catch (error) {
        // The next start removes a busy file.
        if (!isBusy(error)) throw storageError('cannot remove unused history', error);
      }
    }
  }

  /** Idempotent. @throws CoterieError ERR_STORAGE */
  async close(): Promise<void> {
    const open = this.#open;
    this.#open = undefined;
    this.#forget();
    if (open === undefined) return;
    try {
      await completion<undefined>((done) => this.#files.close(open.file, done));
    } catch (error) {
      throw storageError('cannot close the history', error);
    }
  }

  async #write(runs: readonly RunPart[], keepFrom: number, slices: () => number): Promise<void> {
    const before = this.#nextOrdinal;
    let some = false;
    for (const { run, from, to } of runs) {
      const kept = Math.max(from, changesBefore(run, keepFrom));
      if (kept >= to) continue;
      some = true;
      await this.#writeRun({ run, from: kept, to }, slices);
    }
    if (some) await this.#sync();
    if (this.#nextOrdinal > before) {
      await completion<undefined>((done) => this.#files.syncDirectory(this.#directory, done));
    }
  }

  async #writeRun({ run, from, to }: RunPart, slices: () => number): Promise<void> {
    let position: EventPosition = { at: from, sub: 0 };
    while (position.at < to) {
      const between = position.sub === 0;
      if (between && this.#segmentRoom <= 0) await this.#finish();
      if (this.#open === undefined) await this.#create(run.revisionAt(position.at));
      // Cut where the file is full, but only between two revisions: a revision never spans two files.
      const room = Math.max(1, Math.min(this.#sliceBytes, this.#segmentRoom));
      const { bytes, next } = run.frames(position, to, room, (size) => this.#spaceAt(this.#gatheredBytes, size));
      this.#gathered.push(bytes);
      this.#gatheredBytes += bytes.length;
      this.#gatheredRevision = run.revisionAt(next.sub === 0 ? next.at - 1 : next.at);
      // A run is slightly smaller than a slice, and should not wait for the next one.
      if (this.#gatheredBytes > (slices() - 1 / 2) * this.#sliceBytes) await this.#flush();
      position = next;
    }
  }

  async #create(firstRevision: number): Promise<void> {
    while (this.#open === undefined) {
      const ordinal = this.#nextOrdinal++;
      try {
        const file = await completion<FileHandle>((done) => {
          this.#files.open(`${this.#directory}/${segmentName(ordinal)}`, 'create', done);
        });
        this.#open = { file, segment: { ordinal, firstRevision, lastRevision: firstRevision, bytes: 0 } };
      } catch (error) {
        // Skips the leftovers of a crash that were busy at startup.
        if (systemErrorCode(error) !== 'EEXIST') throw error;
      }
    }
  }

  /** The remaining capacity of the open segment. */
  get #segmentRoom(): number {
    return this.#segmentBytes - (this.#open?.segment.bytes ?? 0) - this.#gatheredBytes;
  }

  async #flush(): Promise<void> {
    const { file, segment } = this.#open as OpenSegment;
    if (this.#gathered.length === 0) return;
    const bytes = this.#together();
    this.#forget();
    await completion<undefined>((done) => this.#files.write(file, bytes, segment.bytes, done));
    this.#steps++;
    const lastRevision = this.#gatheredRevision;
    this.#open = { file, segment: { ...segment, lastRevision, bytes: segment.bytes + bytes.length } };
  }

  #spaceAt(at: number, size: number): Buffer {
    if (this.#space.length < at + size) this.#space = Buffer.allocUnsafeSlow(at + size);
    return this.#space.subarray(at, at + size);
  }

  #together(): Uint8Array {
    if (this.#gathered.length === 1) return this.#gathered[0]!;
    const whole = this.#spaceAt(0, this.#gatheredBytes);
    let at = 0;
    for (const bytes of this.#gathered) {
      // Frames that were encoded into the space are in place.
      if (bytes.buffer !== whole.buffer) whole.set(bytes, at);
      at += bytes.length;
    }
    return whole;
  }

  #forget(): void {
    this.#gathered = [];
    this.#gatheredBytes = 0;
  }

  async #sync(): Promise<void> {
    await this.#flush();
    const { file } = this.#open as OpenSegment;
    await completion<undefined>((done) => this.#files.datasync(file, done));
    this.#steps++;
  }

  async #finish(): Promise<void> {
    await this.#sync();
    this.#finished.push((this.#open as OpenSegment).segment);
    await this.close();
  }
}
