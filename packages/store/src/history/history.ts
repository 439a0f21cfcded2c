import { CoterieError, hasCode } from '@coterie/errors';
import { isBusy } from '@coterie/system';
import {
  type BackgroundFiles,
  type FileSystem,
  isOutOfDescriptors,
  isOutOfSpace,
  noSpaceError,
  readError,
  removeUnlessBusy,
  storageError,
  systemErrorCode,
} from '@coterie/wal';
import type { StoreLimits } from '../store-limits.js';
import type { Retry } from '../system-descriptor-wait.js';
import type { RevisionEvents } from '../types.js';
import { OpenList } from '../open-list.js';
import { ChangeAssembler } from './change-assembler.js';
import type { RunPart } from './change-run.js';
import { segmentName, segmentOrdinal, type HistoryManifest, type HistorySegment } from './manifest.js';
import { HistoryWriter } from './history-writer.js';
import { SegmentFiles } from './segment-files.js';

/** How many file positions are remembered for sequential readers. */
const hints = 256;

interface Place {
  readonly ordinal: number;
  readonly offset: number;
}

/**
 * Past changes, in append-only segment files.
 *
 * Readers see what the last checkpoint references and what was written early, while further changes are appended after
 * that. A segment is deleted once a durable checkpoint has dropped it and no reader holds it.
 */
export class History {
  /** Repeats the opening of a file for a read. */
  retry: Retry = (act) => act();
  readonly #segmentFiles: SegmentFiles;
  readonly #writer: HistoryWriter;
  readonly #failed: (error: Error) => void;
  readonly #places = new Map<number, Place>();
  readonly #holders = new OpenList<readonly HistorySegment[]>();
  readonly #unreferenced = new Set<number>();
  /** Unreferenced files that another program had open. The next checkpoint tries again. */
  readonly #busy = new Set<number>();
  #unlinking = 0;
  #waiting: (() => void)[] = [];
  /** What the last checkpoint references. */
  #checkpointed: HistoryManifest;
  /** What readers see. */
  #manifest: HistoryManifest;

  constructor(
    files: BackgroundFiles,
    directory: string,
    manifest: HistoryManifest,
    limits: StoreLimits,
    failed: (error: Error) => void,
  ) {
    this.#segmentFiles = new SegmentFiles(files, directory, limits.sliceBytes, (act) => this.retry(act));
    this.#checkpointed = manifest;
    this.#manifest = manifest;
    this.#failed = failed;
    this.#writer = new HistoryWriter(files, directory, manifest, limits);
  }

  /** The number of completed writes and syncs. */
  get steps(): number {
    return this.#writer.steps;
  }

  /**
   * Makes the changes from revision `keepFrom` on durable, for the next checkpoint.
   *
   * @throws CoterieError ERR_STORAGE; ERR_NO_SPACE if the disk is full or no file descriptor is left. The append is
   *   then rolled back, and may be retried
   */
  async append(changes: readonly RunPart[], keepFrom: number, slices?: () => number): Promise<HistoryManifest> {
    try {
      return await this.#writer.append(changes, keepFrom, slices);
    } catch (error) {
      const { cause } = error as Error;
      const noDescriptor = isOutOfDescriptors(cause);
      if (!noDescriptor && !isOutOfSpace(cause)) throw error;
      await this.rollBack();
      const lack = noDescriptor ? 'this process has no file descriptor left' : 'the disk is full';
      throw noSpaceError(`${lack} for the history`, error, noDescriptor ? 'file-descriptors' : undefined);
    }
  }

  /** As `append`, but the changes become readable at once and cannot be rolled back. */
  async appendEarly(changes: readonly RunPart[], keepFrom: number): Promise<void> {
    this.#manifest = await this.append(changes, keepFrom);
  }

  /** Discards what was appended and is not readable yet. @throws CoterieError ERR_STORAGE */
  rollBack(): Promise<void> {
    return this.#writer.rollBack(this.#manifest);
  }

  /** The compact revision that limits the files to `maxBytes`; 0 if they are within it. */
  compactionFor(maxBytes: number): number {
    const { segments } = this.#manifest;
    let bytes = 0;
    for (let at = segments.length - 1; at >= 0; at--) {
      const { bytes: more, lastRevision } = segments[at] as HistorySegment;
      bytes += more;
      if (bytes > maxBytes) return lastRevision + 1;
    }
    return 0;
  }

  /** Bytes of the files that a checkpoint with this compact revision no longer references. */
  compactedBytes(compactRevision: number): number {
    let bytes = 0;
    for (const segment of this.#manifest.segments) {
      if (segment.lastRevision < compactRevision) bytes += segment.bytes;
    }
    return bytes;
  }

  /** Calls back once all files that the last checkpoint does not reference are deleted. */
  swept(done: () => void): void {
    if (this.#unreferenced.size === 0 && this.#unlinking === 0) done();
    else this.#waiting.push(done);
  }

  /** Called when the checkpoint with this manifest is durable. No append has begun since its own. */
  publish(manifest: HistoryManifest): void {
    const named = new Set(manifest.segments.map(({ ordinal }) => ordinal));
    for (const { segments } of [this.#manifest, this.#writer])
      for (const { ordinal } of segments) if (!named.has(ordinal)) this.#unreferenced.add(ordinal);
    for (const ordinal of this.#busy) this.#unreferenced.add(ordinal);
    this.#busy.clear();
    this.#checkpointed = manifest;
    this.#manifest = manifest;
    this.#sweep();
  }

  /** The readable files, oldest first. */
  get segments(): readonly HistorySegment[] {
    return this.#manifest.segments;
  }

  /** The size of the files that are kept only for their readers. */
  get heldBytes(): number {
    const held = new Map<number, number>();
    for (const segments of this.#holders.items)
      for (const { ordinal, bytes } of segments) if (this.#unreferenced.has(ordinal)) held.set(ordinal, bytes);
    return [...held.values()].reduce((sum, bytes) => sum + bytes, 0);
  }

  /** Keeps the last checkpoint's files until `release`. */
  hold(): { readonly manifest: HistoryManifest; readonly release: () => void } {
    return { manifest: this.#checkpointed, release: this.holdSegments(this.#checkpointed.segments) };
  }

  /** Keeps files until the returned function is called. */
  holdSegments(segments: readonly HistorySegment[]): () => void {
    const remove = this.#holders.add(segments);
    return () => {
      remove();
      if (this.#unreferenced.size > 0 && segments.some(({ ordinal }) => this.#unreferenced.has(ordinal))) this.#sweep();
    };
  }

  /**
   * Reads about `maxBytes` of whole revisions, starting at `from`. Empty if the files have none.
   *
   * @param of a held manifest; default: all readable files
   * @param compacted revisions up to this one may be missing
   * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
   */
  async read(from: number, maxBytes: number, of?: HistoryManifest, compacted = 0): Promise<readonly RevisionEvents[]> {
    const segment = (of ?? this.#manifest).segments.find(({ lastRevision }) => lastRevision >= from);
    if (segment === undefined) return [];
    const { ordinal } = segment;
    const hint = this.#places.get(from);
    const assembler = new ChangeAssembler(from, compacted);
    const start = hint?.ordinal === ordinal ? hint.offset : 0;
    const offset = await this.reading(segment, (files) => files.scan(segment, start, assembler, maxBytes));
    const last = assembler.changes.at(-1);
    if (last !== undefined) this.#remember(last.revision + 1, { ordinal, offset });
    return assembler.changes;
  }

  /** Holds a file during a read. Damage fails the store too. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  async reading<T>(segment: HistorySegment, read: (files: SegmentFiles) => Promise<T>): Promise<T> {
    const release = this.holdSegments([segment]);
    try {
      return await read(this.#segmentFiles);
    } catch (error) {
      const shown = readError('cannot read the history', error);
      if (hasCode(shown, 'ERR_CORRUPT')) this.#failed(shown);
      throw shown;
    } finally {
      release();
    }
  }

  /** Called about once a second. */
  tick(): void {
    void this.#segmentFiles.closeIdle();
  }

  async close(): Promise<void> {
    await this.#segmentFiles.close();
    await this.#writer.close();
  }

  #remember(revision: number, place: Place): void {
    this.#places.delete(revision);
    this.#places.set(revision, place);
    if (this.#places.size > hints) this.#places.delete(this.#places.keys().next().value!);
  }

  #sweep(): void {
    const held = new Set<number>();
    for (const segments of this.#holders.items) for (const { ordinal } of segments) held.add(ordinal);
    for (const ordinal of this.#unreferenced) {
      if (held.has(ordinal)) continue;
      this.#unreferenced.delete(ordinal);
      this.#unlinking++;
      this.#segmentFiles.unlink(ordinal, (error) => {
        this.#unlinking--;
        if (isBusy(error)) this.#busy.add(ordinal);
        else if (error !== undefined && systemErrorCode(error) !== 'ENOENT')
          this.#failed(storageError('cannot remove old history', error));
        this.#notifySwept();
      });
    }
    this.#notifySwept();
  }

  #notifySwept(): void {
    if (this.#unreferenced.size > 0 || this.#unlinking > 0) return;
    for (const done of this.#waiting.splice(0)) done();
  }
}

/**
 * Reconciles a directory with its checkpoint's manifest at startup.
 *
 * Unreferenced files are deleted: their checkpoint never completed, or their deletion was pending. Bytes after a
 * segment's recorded length are torn writes, and are never read. A missing or short file is damage.
 *
 * @throws CoterieError ERR_CORRUPT
 */
export function reconcileHistory(fs: FileSystem, directory: string, manifest: HistoryManifest): void {
  const named = new Map(manifest.segments.map((segment) => [segment.ordinal, segment]));
  for (const name of fs.readdir(directory)) {
    const ordinal = segmentOrdinal(name);
    if (ordinal !== undefined && !named.has(ordinal)) removeUnlessBusy(fs, `${directory}/${name}`);
  }
  for (const { ordinal, bytes } of manifest.segments) {
    const path = `${directory}/${segmentName(ordinal)}`;
    const size = fs.exists(path) ? sizeOf(fs, path) : 0;
    if (size >= bytes) continue;
    const message = `history file ${segmentName(ordinal)} has ${size} bytes; the checkpoint names ${bytes}`;
    throw new CoterieError('ERR_CORRUPT', { message });
  }
}

function sizeOf(fs: FileSystem, path: string): number {
  const file = fs.open(path, 'read');
  try {
    return fs.size(file);
  } finally {
    fs.close(file);
  }
}
