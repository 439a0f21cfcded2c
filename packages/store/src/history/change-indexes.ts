import { nextTurn, type Defer } from '../completion.js';
import type { KeyEvent } from '../types.js';
import { ByteQueue } from './byte-queue.js';
import { ChangeAssembler } from './change-assembler.js';
import { ChangeIndex, type ChangePlace } from './change-index.js';
import type { ChangeRun } from './change-run.js';
import { corruptHistory, frameBytes, peekFrame, readEvent, readReplacement } from './event-codec.js';
import { FrameRun } from './frame-run.js';
import type { History } from './history.js';
import { segmentName, type HistorySegment } from './manifest.js';

/** Consecutive changes: a history file, or a run in memory. */
export type Chunk = HistorySegment | ChangeRun;

export interface IndexSources {
  readonly history: History;
  readonly compactRevision: number;
  readonly fail: (error: Error) => void;
}

interface RunIndex {
  readonly index: ChangeIndex;
  /** The number of indexed changes. The newest run still grows. */
  changes: number;
  /** The indexed events by position, if the run has no frames. */
  readonly events: KeyEvent[];
}

export const isSegment = (chunk: Chunk): chunk is HistorySegment => 'ordinal' in chunk;

/**
 * The indexes of the history. Each is built in memory when a read first needs it, so writes do no work for it, and
 * nothing on disk can become stale.
 *
 * The caller must keep a chunk's file or memory from being freed until it has called a method.
 */
export class ChangeIndexes {
  readonly #sources: IndexSources;
  readonly #bytesMax: number;
  readonly #defer: Defer;
  /** A frame has the new value too, so it can be far larger than the answer. */
  readonly #frameReads: ByteQueue;
  /** A segment that grows is a new object. */
  readonly #segments = new Map<HistorySegment, ChangeIndex>();
  readonly #building = new Map<HistorySegment, Promise<ChangeIndex>>();
  readonly #runs = new WeakMap<ChangeRun, RunIndex>();
  /** Files are indexed one at a time, which bounds the memory and the work per event-loop iteration. */
  #queue: Promise<void> = Promise.resolve();

  constructor(sources: IndexSources, bytesMax: number, readBytesMax: number, defer: Defer) {
    this.#sources = sources;
    this.#bytesMax = bytesMax;
    this.#defer = defer;
    this.#frameReads = new ByteQueue(readBytesMax);
  }

  get bytes(): number {
    return [...this.#segments.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  }

  /** The index of a chunk, if that takes little or no work. */
  peek(chunk: Chunk): ChangeIndex | undefined {
    if (isSegment(chunk)) return this.#segments.get(chunk);
    return this.#runs.has(chunk) ? this.#indexRun(chunk) : undefined;
  }

  /** Builds the complete index of a chunk. @throws CoterieError ERR_CORRUPT, ERR_STORAGE */
  async load(chunk: Chunk): Promise<ChangeIndex> {
    if (!isSegment(chunk)) {
      const index = this.#indexRun(chunk);
      await nextTurn(this.#defer);
      return index;
    }
    const building = this.#building.get(chunk) ?? this.#indexFile(chunk).finally(() => this.#building.delete(chunk));
    this.#building.set(chunk, building);
    return building;
  }

  /**
   * Reads a change that the chunk's index has found. Its new value must not be used.
   *
   * @throws CoterieError ERR_CORRUPT, ERR_STORAGE
   */
  async read(chunk: Chunk, { revision, position, bytes }: ChangePlace): Promise<KeyEvent> {
    const decode = (frame: Uint8Array): KeyEvent => {
      const found = peekFrame(frame, 0);
      if ('need' in found || found.revision !== revision) throw corruptHistory(`revision ${revision} is not in place`);
      return readEvent(frame, 0);
    };
    if (isSegment(chunk)) {
      return this.#sources.history.reading(chunk, (files) =>
        this.#frameReads.run(bytes, async () => decode(await files.read(chunk, position, bytes))),
      );
    }
    if (!(chunk instanceof FrameRun)) return this.#runs.get(chunk)!.events[position]!;
    const event = this.#inMemory(() => decode(chunk.space.target.bytes.subarray(position, position + bytes)));
    // Copied, because the space will be reused.
    return { ...event, before: { ...event.before!, value: new Uint8Array(event.before!.value) } };
  }

  /** Frees the indexes of files that are deleted or have grown. */
  prune(): void {
    const current = new Set(this.#sources.history.segments);
    for (const segment of this.#segments.keys()) if (!current.has(segment)) this.#segments.delete(segment);
  }

  #indexFile(segment: HistorySegment): Promise<ChangeIndex> {
    const before = this.#queue;
    const built = this.#sources.history.reading(segment, async (files) => {
      await before;
      const index = new ChangeIndex();
      const revisions = { first: 0, last: 0 };
      await files.scan(segment, 0, this.#indexer(index, 0, revisions), Infinity);
      if (revisions.first !== segment.firstRevision || revisions.last !== segment.lastRevision)
        throw corruptHistory(`file ${segmentName(segment.ordinal)} has other revisions than its checkpoint lists`);
      index.seal();
      this.#keep(segment, index);
      return index;
    });
    // Without the result, which would outlive its eviction.
    this.#queue = built.then(
      () => undefined,
      () => undefined,
    );
    return built;
  }

  /**
   * Above the limit, the oldest files lose their deleted keys, and then their indexes: every read needs the newest
   * ones. With LRU, one long search would evict them all. The new index stays complete for a listing's next page.
   */
  #keep(segment: HistorySegment, index: ChangeIndex): void {
    this.#segments.set(segment, index);
    const oldestFirst = [...this.#segments.keys()].sort((a, b) => a.lastRevision - b.lastRevision);
    let excess = this.bytes - this.#bytesMax;
    for (const each of [...oldestFirst.filter((other) => other !== segment), segment]) {
      if (excess <= 0) return;
      const kept = this.#segments.get(each)!;
      const reduced = kept.reduced();
      this.#segments.set(each, reduced);
      excess -= kept.bytes - reduced.bytes;
    }
    for (const each of oldestFirst) {
      if (excess <= 0) return;
      excess -= this.#segments.get(each)!.bytes;
      this.#segments.delete(each);
    }
  }

  #indexRun(run: ChangeRun): ChangeIndex {
    const known = this.#runs.get(run) ?? { index: new ChangeIndex(), changes: 0, events: [] };
    const { index, changes: from, events } = known;
    if (from === run.length) return index;
    if (run instanceof FrameRun) {
      const { bytes } = run.frames({ at: from, sub: 0 }, run.length, Infinity);
      const position = bytes.byteOffset - run.space.target.bytes.byteOffset;
      this.#inMemory(() => this.#indexer(index, position).take(bytes, Infinity));
    } else {
      for (const { revision, events: all } of run.read(from, Infinity).changes) {
        for (const event of all) {
          if (event.before === undefined) continue;
          const replacement = { key: event.key, createRevision: event.before.createRevision, deleted: !event.after };
          index.add(replacement, { revision, position: events.push(event) - 1, bytes: frameBytes(event) });
        }
      }
    }
    known.changes = run.length;
    this.#runs.set(run, known);
    return index;
  }

  /** An assembler that checks consecutive frames and adds them to an index. */
  #indexer(index: ChangeIndex, start: number, revisions = { first: 0, last: 0 }): ChangeAssembler {
    let position = start;
    return new ChangeAssembler(1, this.#sources.compactRevision, (buffer, at, { revision, bytes }) => {
      const replacement = readReplacement(buffer, at);
      if (replacement !== undefined) index.add(replacement, { revision, position, bytes });
      position += bytes;
      revisions.first ||= revision;
      revisions.last = revision;
    });
  }

  /** Frames that were corrupted in memory fail the store. */
  #inMemory<T>(read: () => T): T {
    try {
      return read();
    } catch (error) {
      this.#sources.fail(error as Error);
      throw error;
    }
  }
}
